/**
 * The lesson about the ring, and about what moves when a node joins.
 */
import { list } from "../../../util/words.js";
import type { Lab } from "../lab.js";
import { expect, type Lesson } from "../lesson.js";
import { pathOf } from "../requests.js";
import { ringPictureOf } from "../ring-picture.js";
import type { Mark, ReplicaTable, RingPicture } from "../shown.js";

const BUCKET = "users";
/** The new node gets half of the partitions, so it gets one of so many keys. */
const KEYS = 24;
const VALUE = "Lisbon";

export const RING: Lesson = {
  name: "ring",
  title: "A sixth node joins",
  about: "The ring and its partitions",
  lead: "Five nodes share all keys. A sixth one joins. How much of the data has to move?",
  moral: {
    text: "A join moves only the new node’s share, and the cluster serves requests meanwhile. Look at the plan before you commit it.",
    code: "murmur owners users ada   # shows its replicas\nmurmur layout add n6      # stages the join\nmurmur layout plan        # shows what would move",
  },
  async prepare(lab) {
    const keys = Array.from({ length: KEYS }, () => lab.unused("zoe"));
    const first = await ringOf(lab, keys[0]);
    const before = first.table;
    const replicasInAll = before.flat().length;
    let added = "";
    return {
      steps: [
        {
          title: "Find a key",
          text: `The hash of a key is its token, a position on the ring. This ring is cut into ${before.length} equal partitions, and each has N = 3 replicas. You write ${KEYS} keys, and look up \`${keys[0]}\`.`,
          question: "Which three nodes store it?",
          options: ["the next three clockwise", "those that a table names for its partition", "any three that are up"],
          answer: 1,
          action: "Write, and look it up",
          async run() {
            const write = (key: string) =>
              lab.retryUntil("n1", { method: "PUT", path: pathOf(`${BUCKET}/${key}`, "w=ALL"), body: VALUE });
            await Promise.all(keys.map(write));
            return {
              words: `The table gives partition ${first.key?.partition} to ${list(replicasOfKey(first, before))}. Nodes have no positions on this ring. All nodes know the same table, which is called the layout.`,
              picture: first,
              marks: shareMarks(before, before),
            };
          },
        },
        {
          title: "Add a node",
          text: `${before.length} partitions with three replicas each make ${replicasInAll} replicas. A sixth node starts and joins, which takes some seconds.`,
          question: "How many of the replicas move?",
          options: ["about a sixth", "about half", "nearly all"],
          answer: 0,
          action: "Add a sixth node",
          async run() {
            added = await lab.addNode();
            const picture = await ringOf(lab);
            const takers = picture.table.flatMap((nodes, at) => nodes.filter((node) => !before[at]?.includes(node)));
            expect(takers.length > 0 && takers.every((node) => node === added), `replicas move only to ${added}`);
            return {
              words: `${takers.length} of ${replicasInAll}, and all of them to ${added}. Each old node has handed over a few partitions, and nothing has moved between the old nodes.`,
              picture: { ...picture, before },
              marks: shareMarks(picture.table, before),
            };
          },
        },
        {
          title: "Read a key that has moved",
          text: "The new node now stores some of the keys that you wrote before it joined. You read one of them from it.",
          question: "What has changed for that key?",
          options: ["its token", "its partition", "one of its three replicas"],
          answer: 2,
          action: "Read from the new node",
          async run() {
            const pictures = await Promise.all(keys.map((key) => ringOf(lab, key)));
            const picture = pictures.find((each) => replicasOfKey(each, each.table).includes(added));
            expect(picture?.key !== undefined, `${added} stores one of the keys`);
            const { name, partition } = picture.key;
            const { body } = await lab.get(added, `${BUCKET}/${name}`, "r=ONE");
            expect(body === VALUE, `${added} has the value`);
            const former = replicasOfKey(picture, before).filter((node) => !picture.table[partition]?.includes(node));
            return {
              words: `One replica. \`${name}\` is still in partition ${partition}, because its token depends on the key alone. In that row of the table, ${added} has taken the place of ${list(former)}, and has fetched the data. The lesson now removes ${added} again.`,
              picture: { ...picture, before },
              marks: { [added]: { fill: "lit", text: `has \`"${VALUE}"\`` } },
            };
          },
        },
      ],
    };
  },
};

function ringOf(lab: Lab, key?: string): Promise<RingPicture> {
  return ringPictureOf((path) => lab.getJson("n1", path), BUCKET, key);
}

function replicasOfKey({ key }: RingPicture, table: ReplicaTable): readonly string[] {
  return (key && table[key.partition]) ?? [];
}

/** Marks each node with the number of its partitions, and with the former number if that differs. */
function shareMarks(table: ReplicaTable, before: ReplicaTable): Record<string, Mark> {
  const markOf = (node: string): Mark => {
    const [has, had] = [table, before].map((each) => each.filter((nodes) => nodes.includes(node)).length);
    return {
      fill: had === 0 ? "lit" : "full",
      text: `stores ${has} partitions${has === had ? "" : `, and had ${had}`}`,
    };
  };
  return Object.fromEntries([...new Set(table.flat())].map((node) => [node, markOf(node)]));
}
