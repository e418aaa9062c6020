/**
 * The lesson about read repair.
 */

import { list } from "../../../util/words.js";
import { expect, type Lesson } from "../lesson.js";
import { tracePictureOf } from "../requests.js";

export const REPAIR: Lesson = {
  name: "repair",
  title: "A read that heals",
  about: "Read repair",
  lead: "A replica has missed a write, and no hint can reach it. Who notices?",
  moral: {
    text: "Reads repair the keys that are read. All other keys are compared in the background, every two seconds.",
    code: "murmur get users ada --replicas   # each replica's value\nmurmur repair --check             # count what differs",
  },
  async prepare(lab) {
    const { key, owners, others } = await lab.placeKey("users/mia");
    const [writer, , behind] = owners;
    const [reader] = others;
    return {
      owners,
      steps: [
        {
          title: `Let ${behind} miss a write`,
          text: `\`${key}\` belongs to ${list(owners)}, and says Lisbon. Then the network breaks in an odd way: ${behind} reaches only ${reader}, and ${reader} loses ${writer}. You write Oslo through ${writer}.`,
          question: "How many replicas say Oslo then?",
          options: ["one", "two", "three"],
          answer: 1,
          action: "Partition and write",
          async run() {
            await lab.put(writer, key, "w=ALL", "Lisbon");
            // Neither a hint nor anti-entropy may reach the replica that is behind, however long the learner thinks.
            await lab.cut([[behind], lab.besides(behind, reader)], [[reader], [writer]]);
            const response = await lab.put(writer, key, "w=QUORUM", "Oslo");
            const marks = await lab.copies(owners, key, "Oslo");
            expect(marks[behind]?.fill === "hollow", `${behind} misses the write`);
            return {
              words: `Two. ${behind} still says Lisbon, and no node that has the new value can reach it.`,
              picture: tracePictureOf(response, { asked: writer, verb: "write", owners }, "QUORUM"),
              marks,
            };
          },
        },
        {
          title: `Read through ${reader}`,
          text: `${reader} reaches two replicas. One of them says Oslo, and ${behind} says Lisbon.`,
          question: "What does a read at QUORUM get?",
          options: ["whichever comes first", "Oslo", "an error, since they differ"],
          answer: 1,
          action: "Read at QUORUM",
          async run() {
            const response = await lab.get(reader, key, "r=QUORUM");
            expect(response.body === "Oslo", "the newer value wins");
            return {
              words: `Oslo. It is no vote: each value has a timestamp, and the higher one wins. ${reader} has seen that ${behind} was behind.`,
              picture: tracePictureOf(response, { asked: reader, verb: "read", owners }, "QUORUM"),
              marks: { [behind]: { fill: "hollow", text: "has answered with the older value" } },
            };
          },
        },
        {
          title: `Ask ${behind} alone`,
          text: `The network is as broken as before, and you have written nothing. ${behind} answers at \`ONE\` from its own disk.`,
          question: "What does it say?",
          options: ["Lisbon", "Oslo", "not found"],
          answer: 1,
          action: `Read from ${behind}`,
          async run() {
            const response = await lab.get(behind, key, "r=ONE");
            expect(response.body === "Oslo", `the read has repaired ${behind}`);
            return {
              words: `Oslo. Your last read has written it to ${behind}, before it answered you. So once a read at \`QUORUM\` has shown a value, no later one goes back to an older one.`,
              picture: tracePictureOf(response, { asked: behind, verb: "read", owners }, "ONE"),
              marks: await lab.copies(owners, key, "Oslo"),
            };
          },
        },
      ],
    };
  },
};
