/**
 * The lesson about hedged reads.
 */
import { callsOf } from "../../../util/trace.js";
import { list, ms } from "../../../util/words.js";
import { quantile, raceHedging } from "../experiments.js";
import type { Lesson } from "../lesson.js";
import { isDone, type NodeResponse, pathOf, tracePictureOf } from "../requests.js";

const STALL_MS = 200;
const LATE = { percent: 2, delayMs: 60 };
const READS = 250;

export const HEDGING: Lesson = {
  name: "hedging",
  title: "Do not wait for the slow one",
  about: "Hedged reads",
  lead: "Each node is slow now and then: a pause of its garbage collector, a busy disk. Your slowest requests are made of these moments.",
  moral: {
    text: "Hedging is on by default. A budget bounds the hedged reads, because they would make it worse when all nodes are slow.",
    code: '# cluster.yaml\nhedge: { after: "max(p95,2ms)", budgetPercent: 10 }',
  },
  async prepare(lab) {
    const { key, owners, others } = await lab.placeKey("users/eve");
    const [asked] = others;

    /** Nodes learn who is slow and ask others first. So this slows one that was just asked, until a read meets it. */
    const readPastStall = (hedge: string, isShown: (response: NodeResponse, slow: string) => boolean) =>
      lab.until("a read meets the slow replica", async () => {
        await lab.heal();
        const usual = await lab.retryUntil(asked, { method: "GET", path: pathOf(key, "hedge=never") });
        const slow = callsOf(usual.timing)[0]?.node as string;
        await lab.slow(slow, { percent: 100, delayMs: STALL_MS });
        const request = { method: "GET", path: pathOf(key, `r=QUORUM&hedge=${hedge}`) } as const;
        const response = await lab.sendOnce(asked, request);
        if (!isDone(response) || !isShown(response, slow)) return undefined;
        lab.show(asked, request, response);
        return { response, slow, picture: tracePictureOf(response, { asked, verb: "read", owners }, "QUORUM") };
      });
    const roleOf = ({ timing }: NodeResponse, id: string) => callsOf(timing).find(({ node }) => node === id)?.role;

    return {
      owners,
      steps: [
        {
          title: "Read while a replica stalls",
          text: `\`${key}\` belongs to ${list(owners)}. A read at \`QUORUM\` asks two of them, and one of these two now answers ${STALL_MS} ms late. Hedging is off.`,
          question: "How long does the read take?",
          options: ["a few milliseconds: two replicas are quick", `${STALL_MS / 2} ms, the mean`, `${STALL_MS} ms`],
          answer: 2,
          action: "Read without hedging",
          async run() {
            await lab.retryUntil(asked, { method: "PUT", path: pathOf(key, "w=ALL"), body: "Lisbon" });
            const { response, slow, picture } = await readPastStall("never", (got, id) => roleOf(got, id) === "first");
            return {
              words: `${ms(response.elapsedMs)}. A read is as slow as the slowest replica that it has asked, here ${slow}. The third one had the value, and was idle.`,
              picture,
            };
          },
        },
        {
          title: "Ask a spare replica",
          text: "The same again, but now the third replica is asked too if an answer is missing after 10 ms.",
          question: "How long does it take now?",
          options: ["a little more than 10 ms", `still ${STALL_MS} ms`, `${STALL_MS + 10} ms`],
          answer: 0,
          action: "Read with hedging",
          async run() {
            const { response, slow, picture } = await readPastStall("10ms", (got, id) => roleOf(got, id) === "late");
            return {
              words: `${ms(response.elapsedMs)}. The spare replica has answered first, and the question to ${slow} was cancelled. That is a hedged read.`,
              picture,
            };
          },
        },
        {
          title: "Race them",
          text: `Now each node sends ${LATE.percent} % of its messages ${LATE.delayMs} ms late. You make ${READS} reads without hedging and ${READS} with it, in turns.`,
          question: "Which reads gain from hedging?",
          options: ["all of them", "the slowest few", "none"],
          answer: 1,
          action: "Race",
          async run() {
            await lab.heal();
            for (const id of lab.ids) await lab.slow(id, LATE);
            const picture = await raceHedging(lab.target, READS);
            const [off = 0, on = 0] = [picture.off, picture.on].map(
              (all) => all.filter((t) => t >= LATE.delayMs).length,
            );
            const counts = `${off} took ${LATE.delayMs} ms or more without hedging, and ${on} with it`;
            const medians = `${ms(quantile(picture.off, 0.5))} and ${ms(quantile(picture.on, 0.5))}`;
            if (on < off)
              return { words: `The slowest few: ${counts}. The usual read hardly changes: ${medians}.`, picture };
            return {
              words: `None this time: ${counts}. This machine is busy, and a busy node does not hedge.`,
              picture,
              answer: 2,
            };
          },
        },
      ],
    };
  },
};
