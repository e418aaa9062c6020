/**
 * The lesson about "the last write wins" with clocks that differ.
 */
import type { ConflictsReport } from "../../../api/reports/reports.js";
import { expect, type Lesson } from "../lesson.js";

const AHEAD_SECONDS = 5;
const stampAt = (aheadSeconds: number) => `stamp=${(Date.now() + aheadSeconds * 1000) * 1000}`;

export const CLOCKS: Lesson = {
  name: "clocks",
  title: "The last write wins. Which one is last?",
  about: "Clock skew",
  lead: "A register keeps the write with the highest timestamp. But no two clocks agree.",
  moral: {
    text: "Leave the timestamps to the nodes. Where no write may be lost, use `siblings`, a counter, a set or an agreed bucket.",
    code: "murmur conflicts   # the writes that were lost\nmurmur status      # warns of a clock that is off",
  },
  async prepare(lab) {
    const { key, owners } = await lab.placeKey("prices/tea");
    const [one, other] = owners;
    /** Writes 3 from the clock that is ahead, and then 4. Both are sent again if the clock is caught up in between. */
    const writeTwice = (second: () => string) =>
      lab.until("two writes follow each other quickly", async () => {
        lab.exchanges = [];
        const startedMs = Date.now();
        await lab.put(one, key, `w=ALL&${stampAt(AHEAD_SECONDS)}`, 3);
        await lab.put(other, key, second(), 4);
        return Date.now() - startedMs < AHEAD_SECONDS * 1000;
      });
    return {
      owners,
      steps: [
        {
          title: "Two tills set a price",
          text: `Each till takes the timestamp of its write from its own clock, and the first one’s is ${AHEAD_SECONDS} seconds ahead. It writes 3. When that is done, the second till writes 4.`,
          question: "What does the tea cost then?",
          options: ["3", "4", "the second write is refused"],
          answer: 0,
          action: "Write 3, then 4",
          async run() {
            await writeTwice(() => stampAt(0));
            expect((await lab.get(other, key, "")).body === 3, "the higher timestamp wins");
            return {
              words:
                "3. The second write came later and was acknowledged, but its timestamp is lower. It is gone, and its till was not told.",
              marks: await lab.settled(owners, key, 3),
            };
          },
        },
        {
          title: "Look for the lost write",
          text: "Both tills have got the status 204.",
          question: "Has anybody noticed the loss?",
          options: ["no, that is impossible", "yes, the cluster lists it", "yes, the key has two values now"],
          answer: 1,
          action: "List the conflicts",
          async run() {
            const path = "/v1/conflicts?bucket=prices";
            const { by, kind } = await lab.until("a node lists the lost write", async () => {
              for (const by of owners) {
                const { conflicts } = await lab.getJson<ConflictsReport>(by, path);
                const lost = conflicts.find((each) => `prices/${each.key}` === key && each.kind === "beaten");
                if (lost !== undefined) return { by, kind: lost.kind };
              }
              return undefined;
            });
            await lab.ask(by, { method: "GET", path });
            return {
              words: `${by} lists it as \`${kind}\`, with both timestamps. That does not bring the 4 back, but you can see how often it happens.`,
              marks: { [by]: { fill: "lit", text: `lists a lost update: \`${kind}\`` } },
            };
          },
        },
        {
          title: "Leave the timestamp to the node",
          text: "The first till writes 3 again, with its wrong clock. The second one writes 4 without a timestamp. The clock of its node is right, and so it is behind.",
          question: "What does the tea cost now?",
          options: ["3", "4", `3 for ${AHEAD_SECONDS} seconds, then 4`],
          answer: 1,
          action: "Write 3, then 4",
          async run() {
            await writeTwice(() => "");
            expect((await lab.get(one, key, "")).body === 4, "the later write wins");
            return {
              words:
                "4. A node gives a write a timestamp above all that it has seen, whatever its wall clock says: a hybrid logical clock. And if a replica has a higher one, the write gets a new timestamp.",
              marks: await lab.settled(owners, key, 4),
            };
          },
        },
      ],
    };
  },
};
