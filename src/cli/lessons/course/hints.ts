/**
 * The lesson about hinted handoff.
 */

import { list } from "../../../util/words.js";
import type { Lab } from "../lab.js";
import { expect, type Lesson, type LessonStep } from "../lesson.js";
import { pathOf, tracePictureOf } from "../requests.js";

const GUESTS = 40;

export const HINTS: Lesson = {
  name: "hints",
  title: "A node is away",
  about: "Hinted handoff",
  lead: "Nodes die, and come back. What happens to the writes that they have missed?",
  moral: {
    text: "There is nothing to do: hints are always on. After three hours they are dropped, and a slower comparison of all data brings the rest.",
    code: "murmur hints          # who keeps how many, and for whom\nmurmur hints --wait   # returns when all are delivered",
  },
  async prepare(lab) {
    const { key, owners } = await lab.placeKey("users/ben");
    const [asked, second, gone] = owners;
    const guest = lab.unused("guests/party");
    const stale = { [gone]: { fill: "hollow", text: 'had `"Lisbon"` when it died' } } as const;
    const marksWhileAway = async () => ({ ...(await lab.copies([asked, second], key, "Oslo")), ...stale });
    return {
      owners,
      steps: [
        {
          title: `Stop ${gone}, and write`,
          text: `\`${key}\` belongs to ${list(owners)}. You write Lisbon. Then ${gone} is killed in the middle of its work, and you write Oslo.`,
          question: "What becomes of the second write?",
          options: ["it fails", `it waits until ${gone} is back`, "it succeeds"],
          answer: 2,
          action: `Stop ${gone} and write`,
          async run() {
            await lab.put(asked, key, "w=ALL", "Lisbon");
            await lab.kill(gone);
            await lab.untilSeen([asked], [gone], "down");
            const response = await lab.put(asked, key, "w=QUORUM", "Oslo");
            await lab.until(`there is a hint for ${gone}`, async () => (await lab.hintsFor(gone)) > 0);
            return {
              words: `Two of three replicas are left, and two are enough. Another node keeps a note of the write for ${gone}: a hint.`,
              picture: tracePictureOf(response, { asked, verb: "write", owners, down: [gone] }, "QUORUM"),
              marks: await marksWhileAway(),
            };
          },
        },
        {
          title: "Write forty more",
          text: `They are different keys, with different replicas. ${gone} is still down.`,
          question: "How many new hints will there be?",
          options: ["one, for the last write", `one for each of these keys that ${gone} owns`, "forty"],
          answer: 1,
          action: "Write 40 keys",
          async run() {
            const keys = Array.from({ length: GUESTS }, (_, index) => `${guest}-${index + 1}`);
            await lab.put(asked, keys[0] as string, "", "coming");
            const write = (each: string) =>
              lab.retryUntil(asked, { method: "PUT", path: pathOf(each), body: "coming" });
            await Promise.all(keys.slice(1).map(write));
            lab.exchanges.push({
              at: asked,
              request: `and ${GUESTS - 1} more like it`,
              answer: "204",
              isRefused: false,
            });
            const reports = keys.map((each) =>
              lab.getJson<{ owners: { node: string }[] }>(asked, `/v1/owners/${each}`),
            );
            const owned = (await Promise.all(reports)).filter((each) => each.owners.some(({ node }) => node === gone));
            await lab.until("all hints are kept", async () => (await lab.hintsFor(gone)) > owned.length);
            return {
              words: `${gone} owns ${owned.length} of the forty, and each of these has a hint now. Reads never look at hints, so a hint does not count toward \`QUORUM\`.`,
              marks: await marksWhileAway(),
            };
          },
        },
        {
          title: `Start ${gone} again`,
          text: "Its disk is as it was when it died. It knows nothing of what you have written since.",
          question: "How does it get the missing writes?",
          options: ["it copies all its data anew", "the others deliver their hints", "you have to write them again"],
          answer: 1,
          action: `Start ${gone}`,
          async run() {
            const hints = await lab.hintsFor(gone);
            await lab.heal();
            await lab.until("all hints are delivered", async () => (await lab.hintsFor(gone)) === 0);
            return {
              words: `As soon as the others heard from ${gone}, they delivered their ${hints} hints. The pile is gone.`,
              marks: await lab.settled(owners, key, "Oslo"),
            };
          },
        },
        askReturned(lab, key, owners, gone),
      ],
    };
  },
};

function askReturned(lab: Lab, key: string, owners: readonly string[], gone: string): LessonStep {
  return {
    title: "Ask the one that was away",
    text: `A read at \`ONE\` through ${gone}: it answers from its own disk, and asks nobody.`,
    question: "What does it say?",
    options: ["Lisbon", "Oslo", "not found"],
    answer: 1,
    action: `Read from ${gone}`,
    async run() {
      const response = await lab.get(gone, key, "r=ONE");
      expect(response.body === "Oslo", `${gone} has the new value`);
      return {
        words: `Oslo. ${gone} was dead for a while, and none of your requests has failed.`,
        picture: tracePictureOf(response, { asked: gone, verb: "read", owners }, "ONE"),
        marks: await lab.copies(owners, key, "Oslo"),
      };
    },
  };
}
