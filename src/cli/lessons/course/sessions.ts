/**
 * The lesson about sessions.
 */

import { list } from "../../../util/words.js";
import { expect, type Lesson } from "../lesson.js";
import { problemOf, tracePictureOf } from "../requests.js";

export const SESSIONS: Lesson = {
  name: "sessions",
  title: "Where is what I just saved?",
  about: "Sessions, which read their own writes",
  lead: "A read at ONE is cheap, but it may miss your own write. Must you pay for a quorum to see it?",
  moral: {
    text: "Give each user a session. It never goes back in time, and mostly costs what `ONE` costs.",
    code: "const users = db.session(token).bucket('users')\nawait users.put('eva', 'Oslo')\nawait users.get('eva')",
  },
  async prepare(lab) {
    const { key, owners } = await lab.placeKey("users/eva");
    const [near, other, far] = owners;
    let seen = "";
    return {
      owners,
      steps: [
        {
          title: "Save, and read at ONE",
          text: `\`${key}\` belongs to ${list(owners)}, and says Lisbon. Then ${far} is cut off from the other nodes. Eva saves Oslo through ${near}, and her next request goes to ${far}.`,
          question: "What does she see?",
          options: ["Oslo", "Lisbon", "an error"],
          answer: 1,
          action: "Partition, write and read",
          async run() {
            await lab.put(near, key, "w=ALL", "Lisbon");
            await lab.cut([[far], lab.besides(far)]);
            ({ seen } = await lab.put(near, key, "w=ONE&seen=", "Oslo"));
            const response = await lab.get(far, key, "r=ONE");
            expect(response.body === "Lisbon", `${far} has the old value`);
            return {
              words: `Lisbon, as if she had saved nothing. ${far} cannot know that it is behind. But Eva can: the answer to her write has told her its timestamp, and a session keeps that.`,
              picture: tracePictureOf(response, { asked: far, verb: "read", owners }, "ONE"),
              marks: { ...(await lab.settled([near, other], key, "Oslo")), ...(await lab.copies([far], key, "Oslo")) },
            };
          },
        },
        {
          title: "The same read in a session",
          text: `Eva asks ${far} at \`ONE\` again. This time \`seen\` says what her session has seen of the key.`,
          question: `What does ${far} do?`,
          options: ["it says Lisbon", "it says Oslo", "it refuses"],
          answer: 2,
          action: "Read in the session",
          async run() {
            const response = await lab.get(far, key, `r=ONE&seen=${seen}`, { expected: 503 });
            expect(problemOf(response).code === "behind", `${far} notices that it is behind`);
            return {
              words: `It refuses, because its value is older than what Eva has seen. If it could reach ${near} or ${other}, it would fetch Oslo and answer with that.`,
              marks: await lab.copies(owners, key, "Oslo"),
            };
          },
        },
        {
          title: "Ask another replica",
          text: `After such a refusal, the client library asks the other replicas by itself. Here it is ${other}.`,
          question: "How many replicas does this read need?",
          options: ["one", "two", "all three"],
          answer: 0,
          action: `Read from ${other}`,
          async run() {
            const response = await lab.get(other, key, `r=ONE&seen=${seen}`);
            expect(response.body === "Oslo", "the session reads its own write");
            return {
              words: `One. ${other} has what the session has seen, and answers Oslo from its own disk. Only a read that meets a stale replica costs more.`,
              picture: tracePictureOf(response, { asked: other, verb: "read", owners }, "ONE"),
              marks: await lab.copies(owners, key, "Oslo"),
            };
          },
        },
      ],
    };
  },
};
