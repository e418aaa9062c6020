/**
 * Asks a node for what the drawing of the ring shows.
 */
import type { ClusterStatus, OwnersStatus, RingStatus } from "../../api/reports/reports.js";
import { ownersPath } from "../../util/network.js";
import type { RingPicture } from "./shown.js";

type GetJson = <Body>(path: string) => Promise<Body>;

/** The ring of a bucket, whose replication decides which table applies, with the position of `key` if there is one. */
export async function ringPictureOf(getJson: GetJson, bucket: string, key?: string): Promise<RingPicture> {
  const locate = async (name: string) => {
    const { token, partition } = await getJson<OwnersStatus>(ownersPath(bucket, name));
    return { name, token, partition };
  };
  const [{ buckets, defaults }, { placements }, located] = await Promise.all([
    getJson<ClusterStatus>("/v1/cluster"),
    getJson<RingStatus>("/v1/ring"),
    key === undefined ? undefined : locate(key),
  ]);
  const { placement = 0 } = buckets.find((each) => each.bucket === bucket) ?? defaults;
  return { kind: "ring", table: placements[placement]?.owners ?? [], key: located };
}
