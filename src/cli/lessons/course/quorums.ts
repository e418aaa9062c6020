/**
 * The lesson about consistency levels.
 */

import { list, ms } from "../../../util/words.js";
import { measureFreshness } from "../experiments.js";
import type { Lab } from "../lab.js";
import { expect, type Lesson, type LessonStep } from "../lesson.js";
import { tracePictureOf } from "../requests.js";

export const QUORUMS: Lesson = {
  name: "quorums",
  title: "How many must answer?",
  about: "Quorums, and why R + W > N",
  lead: "Each key has three replicas. Wait for all, and one dead node stops you. Wait for one, and you may read the past.",
  moral: {
    text: "`QUORUM` for both is the default. Choose `ONE` for a request where an old value does no harm.",
    code: "const users = db.bucket('users')\nawait users.put('ada', 'Lisbon')\nawait users.get('ada', { consistency: 'ONE' })",
  },
  async prepare(lab) {
    const { key, owners, others } = await lab.placeKey("users/ada");
    const [near, , far] = owners;
    const [asked] = others;
    return {
      owners,
      steps: [
        {
          title: "Write a key",
          text: `\`${key}\` belongs to ${list(owners)}. You ask ${asked}, which is not one of its replicas, to write Lisbon at \`QUORUM\`.`,
          question: "To how many nodes does the write go?",
          options: ["to two, since two are a quorum", "to all three replicas", "to all five nodes"],
          answer: 1,
          action: "Write it",
          async run() {
            const response = await lab.put(asked, key, "w=QUORUM", "Lisbon");
            return {
              words: `It went to all three, and you had your answer after ${ms(response.elapsedMs)}, when two had stored it. The level says how many to wait for, not how many get it.`,
              picture: tracePictureOf(response, { asked, verb: "write", owners }, "QUORUM"),
              marks: await lab.settled(owners, key, "Lisbon"),
            };
          },
        },
        {
          title: `Cut ${far} off, and read at ONE`,
          text: `${far} can reach no other node, but you can reach it. Ada moves to Oslo: you write that through ${near}, and then ask ${far}.`,
          question: `What does ${far} say?`,
          options: ["Oslo", "Lisbon", "that it does not know"],
          answer: 1,
          action: "Partition, write and read",
          async run() {
            await lab.cut([[far], lab.besides(far)]);
            await lab.put(near, key, "w=QUORUM", "Oslo");
            const response = await lab.get(far, key, "r=ONE");
            expect(response.body === "Lisbon", `${far} has the old value`);
            return {
              words:
                "Lisbon, quickly and without a warning. Of N = 3 replicas, W = 2 were written and R = 1 was read. R + W is not more than N, so the read can miss the write.",
              picture: tracePictureOf(response, { asked: far, verb: "read", owners }, "ONE"),
              marks: await lab.copies(owners, key, "Oslo"),
            };
          },
        },
        {
          title: "Read at QUORUM",
          text: `The network is still partitioned. You ask ${far} again, and then ${asked}, both at \`QUORUM\`.`,
          question: "What do they say?",
          options: ["both say Oslo", `${far} says Lisbon, ${asked} says Oslo`, `${far} refuses, ${asked} says Oslo`],
          answer: 2,
          action: "Read twice",
          async run() {
            await lab.get(far, key, "r=QUORUM", { expected: 503 });
            const response = await lab.get(asked, key, "r=QUORUM");
            expect(response.body === "Oslo", "a quorum has the new value");
            return {
              words: `${far} finds no second replica, and refuses. Any two replicas include one of the two that were written: you get the last write, or an error.`,
              picture: tracePictureOf(response, { asked, verb: "read", owners }, "QUORUM"),
              marks: await lab.copies(owners, key, "Oslo"),
            };
          },
        },
        {
          title: "Write at ALL",
          text: `If two are good, are three better? ${far} is still cut off, and four of five nodes are fine.`,
          question: "What becomes of the write?",
          options: ["it is refused", `it waits for ${far}`, "another node steps in"],
          answer: 0,
          action: "Write at ALL",
          async run() {
            await lab.put(near, key, "w=ALL", "Rome", { expected: 503 });
            return {
              words:
                "Refused at once, and nothing was written. At `ALL` one missing replica stops all writes of its keys.",
              marks: await lab.copies(owners, key, "Oslo"),
            };
          },
        },
        countStaleReads(lab),
      ],
    };
  },
};

function countStaleReads(lab: Lab): LessonStep {
  return {
    title: "Count the stale reads",
    text: "The network partition is healed, and each message between nodes now takes 5 ms. At each consistency level you write a hundred keys, and read each at once through another node.",
    question: "Which is the quickest level without a stale read?",
    options: ["ONE", "QUORUM", "ALL"],
    answer: 1,
    action: "Measure",
    async run() {
      await lab.heal();
      for (const id of lab.ids) await lab.slow(id, { percent: 100, delayMs: 5 });
      const picture = await measureFreshness(lab.target);
      const [one = 0, ...higher] = picture.levels.map(({ stale }) => stale);
      expect(
        higher.every((stale) => stale === 0),
        "no read at QUORUM or ALL is stale",
      );
      const atOne =
        one === 0 ? "At `ONE` you were lucky this time." : `At \`ONE\`, ${one} of the reads overtook their write.`;
      return { words: `${atOne} At \`QUORUM\` none can, and it still works when a replica is away.`, picture };
    },
  };
}
