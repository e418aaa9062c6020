/**
 * Where a cluster file asks for more copies than the layout has, or keeps a bucket out of a datacenter that has replicas
 * of it. A restart never changes the layout, so an operator who has only edited the file may count on either.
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
 * The buckets for which the file asks in vain for one of the two. `replicationOf` gives a bucket's replication in the
 * layout, that of the defaults for "", and undefined if it is not known.
 */
export function missingCopiesOf(
  file: Pick<ClusterConfig, "buckets" | "defaults" | "writtenKeys">,
  replicationOf: (bucket: string) => Replication | undefined,
): MissingCopies[] {
  return [["", file.defaults] as const, ...file.buckets].flatMap(([name, { replication: inFile }]) => {
    const replication = replicationOf(name);
    if (replication === undefined) return [];
    // A file that has merely not followed a new datacenter names no replication for the bucket itself.
    const isNamed = file.writtenKeys?.get(name)?.includes("replication") === true;
    if (!hasFewerCopies(replication, inFile) && !(isNamed && liesElsewhere(replication, inFile))) return [];
    return { bucket: name === "" ? "*" : name, replication, inFile };
  });
}

/** Whether a replication names a datacenter that the file leaves out. */
function liesElsewhere(replication: Replication, inFile: Replication): boolean {
  if (typeof replication === "number" || typeof inFile === "number") return false;
  return Object.keys(replication).some((datacenter) => !Object.hasOwn(inFile, datacenter));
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
  const asked = `asks for replication ${wished}${subject}, but the layout ${has}`;
  if (bucket !== "*" && liesElsewhere(replication, inFile)) {
    const remedy = "correct the file, or copy the keys to a new bucket with that replication";
    return `${asked} ${replicationText(replication)}, so its keys lie in other datacenters too: ${remedy}`;
  }
  const found = `${asked} only ${replicationText(replication)}`;
  return `${found}: correct the file, or stage the additional replicas with \`murmur layout set --replication ${wished}${option}\``;
}
