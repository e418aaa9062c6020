/**
 * The screen of the ring: where a key lies, and which nodes store its partition. It reads no value.
 */
import type { ClusterStatus, OwnersStatus, RingStatus } from "#built/api/reports/reports.js";
import { list, replicaCountsText } from "../../util/words.js";
import { h, html, useState, type VNode } from "../lib/preact.js";
import { Ring } from "../parts/ring.js";
import { linkTo, Section } from "../parts/shell.js";
import { ask, useLoaded } from "./api.js";
import { settingsOf } from "./buckets.js";
import { Lookup } from "./lookup.js";
import { Failure, keyText, whenLoaded } from "./texts.js";
import { key64Of } from "./values.js";

interface RingScreenProps {
  readonly cluster: ClusterStatus;
  readonly address: readonly string[];
}

const RETRY_MS = 60_000;

export function RingScreen({ cluster, address: [bucket = "", key = ""] }: RingScreenProps): VNode {
  const ring = useLoaded("ring", () => ask<RingStatus>("v1/ring"), {
    everyMs: RETRY_MS,
    round: `${cluster.layout.digest} ${cluster.step}`,
  });
  const [looks, setLooks] = useState(0);
  const path = `v1/owners64/${encodeURIComponent(bucket)}/${key64Of(key)}`;
  const found = useLoaded(path, async () => (key === "" ? undefined : ask<OwnersStatus>(path)), { round: looks });
  const { placement = 0, replication } = settingsOf(cluster, bucket);

  const draw = ({ placements, alsoWritten }: RingStatus) => {
    const table = placements[placement]?.owners ?? [];
    const located = found.value && { ...found.value, name: keyText(key) };
    const states = new Map(cluster.nodes.map(({ node, state }) => [node, state]));
    const written = (located && alsoWritten?.[placement]?.owners[located.partition]) ?? [];
    const further = written.filter((node) => located && !table[located.partition]?.includes(node));
    return html`${h(Ring, { table, located, states })}
      ${further.length > 0 && html`<p>The layout is changing, so writes of this key also go to ${list(further)}.</p>`}`;
  };
  const note = `${bucket === "" ? "the default " : ""}replication ${replicaCountsText(replication)}`;
  const actions = found.value && html`<a href=${linkTo("keys", bucket, key)}>What the replicas hold</a>`;
  return html`<div class="stack">
    <h1 class="hidden">Ring</h1>
    ${h(Lookup, { screen: "ring", address: [bucket, key], onAgain: () => setLooks(looks + 1) })}
    ${key === "" && html`<p class="lead">Type a bucket and a key, such as users/ada, to see where the key is stored.</p>`}
    ${found.error && h(Failure, { what: "The key cannot be located", error: found.error })}
    ${h(Section, { title: "The ring", note, actions }, whenLoaded(ring, draw))}
  </div>`;
}
