/**
 * What a write can ask for that nodes of earlier releases do not know. They refuse it, and write nothing.
 */

const NEW_IN_WRITES = [
  { feature: "ttl: 'keep'", release: "0.4.0", refusal: /ttl takes a duration .* not "keep"/ },
  { feature: "ifExists", release: "0.4.0", refusal: /unknown field "ifExists"/ },
  { feature: "ttl: 'none'", release: "0.5.0", refusal: /ttl takes a duration .* not "none"/ },
];

/** Names the release that `node` lacks, if that is why it has refused a write with this detail. */
export function lackOfRelease(node: string, detail: unknown): string | undefined {
  const unknown = NEW_IN_WRITES.find(({ refusal }) => refusal.test(String(detail)));
  return unknown && `${node} does not know ${unknown.feature}: it needs release ${unknown.release} or later`;
}
