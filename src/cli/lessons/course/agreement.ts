/**
 * The lesson about compare-and-set in an agreed bucket.
 */
import { expect, type Lesson } from "../lesson.js";
import { pathOf } from "../requests.js";
import type { Mark } from "../shown.js";

const GUESTS = ["Ada", "Ben", "Eve", "Mia", "Noa"];

export const AGREEMENT: Lesson = {
  name: "agreement",
  title: "All say the same",
  about: "Consensus on one key",
  lead: "Five people want the last seat, at the same moment. Only one may get it, and the others must know.",
  moral: {
    text: "Use a bucket with `writes: agreed` for what must be unique, and ordinary ones for what must always be writable.",
    code: "const seats = db.bucket('seats')\nconst isMine = await seats.create('12a', 'Ada')",
  },
  async prepare(lab) {
    const plain = lab.unused("guests/12a");
    const { key, owners } = await lab.placeKey("seats/12a");
    const [near, , far] = owners;
    const guests = lab.ids.map((at, index) => ({ at, guest: GUESTS[index] as string }));
    const marksOf = (winners: readonly string[]): Record<string, Mark> =>
      Object.fromEntries(
        guests.map(({ at, guest }) => {
          const hasWon = winners.includes(guest);
          return [at, { fill: hasWon ? "lit" : "hollow", text: `tells ${guest}: it is ${hasWon ? "yours" : "taken"}` }];
        }),
      );
    return {
      steps: [
        {
          title: "Look, then write",
          text: "In an ordinary bucket, at `QUORUM`. Each of the five asks another node whether the seat is free, and then writes their name.",
          question: "How many are told that they have it?",
          options: ["one", "three", "all five"],
          answer: 2,
          action: "Book five times",
          async run() {
            await Promise.all(guests.map(({ at }) => lab.retryUntil(at, { method: "GET", path: pathOf(plain) }, 404)));
            await Promise.all(guests.map(({ at, guest }) => lab.put(at, plain, "", guest)));
            const { body } = await lab.get(near, plain, "");
            return {
              words: `All five saw a free seat, and all five writes have succeeded. ${body} has it now. A quorum makes a read fresh, but it does not stop others between your read and your write.`,
              marks: marksOf(GUESTS),
            };
          },
        },
        {
          title: "Write only if it is free",
          text: "In an agreed bucket. All five write at once, each with `If-None-Match: *`.",
          question: "How many get it?",
          options: ["none: they block each other", "exactly one", "one for each replica"],
          answer: 1,
          action: "Book five times",
          async run() {
            const options = { headers: { "If-None-Match": "*" }, expected: [204, 412] };
            const responses = await Promise.all(guests.map(({ at, guest }) => lab.put(at, key, "", guest, options)));
            const winners = GUESTS.filter((_, index) => responses[index]?.status === 204);
            expect(winners.length === 1, "one of them wins");
            return {
              words: `Only ${winners[0]}; the others have got 412. A majority of the replicas has agreed on each change before the next, by Paxos.`,
              marks: marksOf(winners),
            };
          },
        },
        {
          title: "What it costs",
          text: `${far} is a replica of the seat’s key, and is cut off from the others. You try to change the name through ${far}, and then through ${near}.`,
          question: "Which of them takes the write?",
          options: ["both", `only ${near}`, "neither"],
          answer: 1,
          action: "Partition, and write twice",
          async run() {
            await lab.cut([[far], lab.besides(far)]);
            await lab.put(far, key, "", "Leo", { expected: 503 });
            await lab.put(near, key, "", "Zoe");
            return {
              words: `Only ${near}, which has a majority on its side. A cart would have taken both writes. That is the price of consensus: the smaller side must say no.`,
              marks: { [far]: { fill: "hollow", text: "refuses" }, [near]: { fill: "lit", text: "takes the write" } },
            };
          },
        },
      ],
    };
  },
};
