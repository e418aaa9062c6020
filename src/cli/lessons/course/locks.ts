/**
 * The lesson about locks and fencing tokens.
 */
import { MurmurClient } from "../../../client/client.js";
import { ms } from "../../../util/words.js";
import { expect, type Lesson } from "../lesson.js";

const TTL = "1s";

export const LOCKS: Lesson = {
  name: "locks",
  title: "The lock that came too late",
  about: "Fencing tokens",
  lead: "A lock must expire, or a dead holder would keep it for ever. But what if the holder was only asleep?",
  moral: {
    text: "A lock alone excludes nobody. Pass its token to whatever the lock protects.",
    code: "const locks = db.bucket('locks')\nawait locks.lead('planner', { ttl: '10s' }, ({ token }) =>\n  plans.put('monday', plan, { fence: token }))",
  },
  async prepare(lab) {
    const { key, owners } = await lab.placeKey("plans/monday");
    const [ofAda, ofBen] = owners;
    const name = lab.unused("planner");
    let tokens = { ada: 0, ben: 0 };
    return {
      owners,
      steps: [
        {
          title: "Ada takes the lock, and falls asleep",
          text: `Her lock lasts for \`${TTL}\` unless she renews it. Her process is paused, so she neither renews it nor gives it back. Ben waits for the same lock.`,
          question: "What happens to Ben?",
          options: ["he waits until Ada wakes up", "he gets the lock after a second", "he gets it at once"],
          answer: 1,
          action: "Take the lock twice",
          async run() {
            await using db = new MurmurClient({ nodes: lab.target.urls, timeoutMs: 10_000 });
            const take = async (at: string) => {
              const { token } = await db.bucket("locks").lock(name, { ttl: TTL, waitMs: 30_000 });
              const request = `locks.lock('${name}', { ttl: '${TTL}' })`;
              lab.exchanges.push({ at, request, answer: `token ${token}`, isRefused: false });
              return token;
            };
            const ada = await take("Ada");
            const startedMs = performance.now();
            tokens = { ada, ben: await take("Ben") };
            expect(tokens.ben > ada, "the later holder has the higher token");
            return {
              words: `He has got it after ${ms(performance.now() - startedMs)}. Now both believe that they hold it. Each has a token with it, and Ben’s is higher.`,
            };
          },
        },
        {
          title: "Ben writes, and Ada wakes up",
          text: `Ben writes his plan to \`${key}\`. Then Ada goes on where she was, right after “I have the lock”, and writes hers.`,
          question: "Whose plan stays?",
          options: ["Ben’s: he has the lock", "Ada’s", "both, as siblings"],
          answer: 1,
          action: "Write both plans",
          async run() {
            await lab.put(ofBen, key, "", "Ben's plan");
            await lab.put(ofAda, key, "", "Ada's plan");
            expect((await lab.get(ofBen, key, "")).body === "Ada's plan", "the last write stays");
            return {
              words:
                "Ada’s. The plan knows nothing of the lock. Looking at the lock once more would not help her: she can fall asleep right after that look.",
              marks: await lab.settled(owners, key, "Ada's plan"),
            };
          },
        },
        {
          title: "Send the token along",
          text: "The same two writes, but each has the token of its lock as `fence`.",
          question: "Whose plan stays now?",
          options: ["Ben’s", "Ada’s", "neither"],
          answer: 0,
          action: "Write with tokens",
          async run() {
            await lab.put(ofBen, key, `fence=${tokens.ben}`, "Ben's plan");
            await lab.put(ofAda, key, `fence=${tokens.ada}`, "Ada's plan", { expected: 412 });
            expect((await lab.get(ofAda, key, "")).body === "Ben's plan", "the fenced write changes nothing");
            return {
              words:
                "Ben’s. The key remembers the highest token that it has seen, and refuses lower ones. So Ada learns that her time is over.",
              marks: await lab.settled(owners, key, "Ben's plan"),
            };
          },
        },
      ],
    };
  },
};
