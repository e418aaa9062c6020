/**
 * The lesson about the cluster log and the election of its leader.
 */
import type { ClusterLogReport } from "../../../api/reports/layout-reports.js";
import type { ClusterStatus } from "../../../api/reports/reports.js";
import { list, ms } from "../../../util/words.js";
import type { Lab } from "../lab.js";
import type { Lesson, LessonStep } from "../lesson.js";
import { tracePictureOf } from "../requests.js";
import type { Mark } from "../shown.js";

export const ELECTION: Lesson = {
  name: "election",
  title: "Who leads a cluster without a leader?",
  about: "Raft, and the cluster log",
  lead: "Your data need no leader. But all nodes must agree on who is a member, and which buckets there are.",
  moral: {
    text: "Elections need nothing from you. Without a majority, changes of the cluster wait, and requests go on.",
    code: "murmur log             # what was done, and when\nmurmur layout status   # members, voters, leader",
  },
  async prepare(lab) {
    const { key, owners } = await lab.placeKey("users/leo");
    const orders = lab.unused("orders");
    const reviews = lab.unused("reviews");
    const creating = (name: string) => ({ method: "POST", path: `/v1/buckets?name=${name}` }) as const;
    let first = "";
    return {
      steps: [
        {
          title: "Create a bucket",
          text: "That is a change of the cluster, and not of a key. It is written into the cluster log, of which each node has a copy.",
          question: "Who decides the order of such changes?",
          options: ["the node that you ask", "one elected node", "the clocks"],
          answer: 1,
          action: "Create it",
          async run() {
            const [asked = ""] = lab.besides(await leaderAmong(lab, lab.ids));
            await lab.ask(asked, creating(orders));
            first = await leaderAmong(lab, lab.ids);
            return {
              words: `${first} leads the cluster log. ${asked} has passed your wish on, and it counted when three of the five had stored it.`,
              marks: marksOf(lab.ids, first),
            };
          },
        },
        {
          title: "Kill the leader",
          text: "Right after that you write a key, without waiting for anything.",
          question: "What becomes of your write?",
          options: ["it fails", "it waits for an election", "it succeeds as always"],
          answer: 2,
          action: "Kill it and write",
          async run() {
            first = await leaderAmong(lab, lab.ids);
            const rest = lab.besides(first);
            const asked = rest[0] as string;
            await lab.kill(first);
            const startedMs = performance.now();
            const response = await lab.put(asked, key, "", "Oslo");
            const second = await leaderAmong(lab, rest);
            return {
              words: `It took ${ms(response.elapsedMs)}: keys never pass through the cluster log. Meanwhile the others missed the heartbeat of ${first}. ${second} asked for votes, and led after ${ms(performance.now() - startedMs)}.`,
              picture: tracePictureOf(response, { asked, verb: "write", owners, down: [first] }, "QUORUM"),
              marks: marksOf(rest, second),
            };
          },
        },
        {
          title: "The old leader comes back",
          text: "First you create another bucket. Then the killed node starts again. The last thing that it knew is that it was the leader.",
          question: "What does it do?",
          options: ["it leads again, and the new bucket is lost", "it leads too", "it learns what it has missed"],
          answer: 2,
          action: "Create, and start it",
          async run() {
            await lab.ask(lab.besides(first)[0] as string, creating(reviews));
            await lab.heal();
            await lab.until(`${first} knows the new bucket`, async () => {
              const { buckets } = await lab.getJson<ClusterStatus>(first, "/v1/cluster");
              return buckets.some(({ bucket }) => bucket === reviews);
            });
            const leader = await leaderAmong(lab, lab.ids);
            return {
              words: `${first} knows the bucket \`${reviews}\` now, and ${leader} leads. Each election has a higher number, the term, and no node votes for one whose log is behind its own. So what was decided stays.`,
              marks: marksOf(lab.ids, leader),
            };
          },
        },
        split(lab),
      ],
    };
  },
};

function split(lab: Lab): LessonStep {
  return {
    title: "Split the cluster",
    text: "The leader and one more node are cut off from the other three.",
    question: "Which side has a leader afterwards?",
    options: ["the two, which had it", "the three", "both"],
    answer: 1,
    action: "Split it",
    async run() {
      const old = await leaderAmong(lab, lab.ids);
      const few = [old, lab.besides(old)[0] as string].sort();
      const many = lab.besides(...few);
      await lab.cut([few, many]);
      const leader = await leaderAmong(lab, many);
      await lab.until(`${old} steps down`, async () => (await leadersAt(lab, few)).every((id) => id === undefined));
      const lost = few.map((id) => [id, { fill: "hollow", text: "knows no leader" }]);
      return {
        words: `${list(many)} have elected ${leader}. ${old} heard from no majority any more, and stepped down. Two majorities always share a node, so there are never two logs.`,
        marks: { ...marksOf(many, leader), ...Object.fromEntries(lost) },
      };
    },
  };
}

/** Whom each of these nodes takes for the leader. */
function leadersAt(lab: Lab, ids: readonly string[]): Promise<(string | undefined)[]> {
  return Promise.all(ids.map(async (id) => (await lab.getJson<ClusterLogReport>(id, "/v1/log?limit=1")).leader));
}

/** Waits until these nodes follow one of them. */
function leaderAmong(lab: Lab, ids: readonly string[]): Promise<string> {
  return lab.until(`${list(ids)} have a leader`, async () => {
    const leaders = await leadersAt(lab, ids);
    return ids.find((id) => leaders.every((leader) => leader === id));
  });
}

function marksOf(ids: readonly string[], leader: string): Record<string, Mark> {
  const following: Mark = { fill: "full", text: `follows ${leader}` };
  return Object.fromEntries(ids.map((id) => [id, id === leader ? { fill: "lit", text: "leads" } : following]));
}
