/**
 * Where a cluster file asks for more copies than the layout has. A restart never changes the layout, so an operator who
 * has only edited the file may count on copies that do not exist.
 */
import { type ClusterConfig, type Replication, replicationFactor } from "../config/cluster.js";
import { replicationText } from "./ring.js";

export interface MissingCopies {
  /** The name of the bucket, or `*` for the defaults. */
  readonly bucket: string;
  /** The bucket's replication in the layout. */
  readonly replication: Replication;
  /** The replication that the cluster file asks for. */
  readonly inFile: Replication;
}

/**
 * The buckets for which the file asks for more replicas than the layout has. `replicationOf` gives a bucket's
 * replication in the layout, that of the defaults for "", and undefined if it is not known.
 */
export function missingCopiesOf(
  file: Pick<ClusterConfig, "buckets" | "defaults">,
  replicationOf: (bucket: string) => Replication | undefined,
): MissingCopies[] {
  return [["", file.defaults] as const, ...file.buckets].flatMap(([name, { replication: inFile }]) => {
    const replication = replicationOf(name);
    if (replication === undefined || !hasFewerCopies(replication, inFile)) return [];
    return { bucket: name === "" ? "*" : name, replication, inFile };
  });
}

/** Whether a replication has fewer copies than another: in all, or in one datacenter if both name datacenters. */
export function hasFewerCopies(replication: Replication, other: Replication): boolean {
  if (typeof replication === "number" || typeof other === "number")
    return replicationFactor(replication) < replicationFactor(other);
  const copies = new Map(Object.entries(replication));
  return Object.entries(other).some(([datacenter, count]) => (copies.get(datacenter) ?? 0) < count);
}

/**
 * The rest of a sentence that begins with "the cluster file", including the remedy. `has` is the verb for the layout,
 * such as "would have".
 */
export function missingCopiesText({ bucket, replication, inFile }: MissingCopies, has = "has"): string {
  const wished = replicationText(inFile);
  const [subject, option] = bucket === "*" ? ["", ""] : [` for the bucket ${bucket}`, ` --bucket ${bucket}`];
  const found = `asks for replication ${wished}${subject}, but the layout ${has} only ${replicationText(replication)}`;
  return `${found}: correct the file, or stage the additional replicas with \`murmur layout set --replication ${wished}${option}\``;
}
