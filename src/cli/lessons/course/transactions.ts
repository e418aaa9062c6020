/**
 * The lesson about writing several keys, all or none.
 */
import type { Lab } from "../lab.js";
import { expect, type Lesson } from "../lesson.js";
import { type NodeResponse, pathOf } from "../requests.js";

export const TRANSACTIONS: Lesson = {
  name: "transactions",
  title: "Both or neither",
  about: "Transactions over several keys",
  lead: "A journey has two flights, and each has one seat left. One seat without the other is worth nothing.",
  moral: {
    text: "Keys that must change together go into one transaction. A batch only saves requests.",
    code: "const { ok } = await db.transact({\n  writes: ['out', 'back'].map((key) => ({\n    bucket: 'seats', key,\n    value: 'Ada', ifAbsent: true,\n  })),\n})",
  },
  async prepare(lab) {
    const journey = (): [string, string] => [lab.unused("out"), lab.unused("back")];
    const [first, second, third] = [journey(), journey(), journey()];
    return {
      steps: [
        {
          title: "Two writes in a batch",
          text: "Ben has just taken the seat on the flight back. Ada books both flights in one batch, each only if its seat is free.",
          question: "What does Ada get?",
          options: ["both seats", "only the flight out", "nothing"],
          answer: 1,
          action: "Book with a batch",
          async run() {
            await lab.put("n2", `seats/${first[1]}`, "", "Ben");
            await book(lab, "n1", "batch", "Ada", first);
            expect((await lab.get("n1", `seats/${first[0]}`, "")).body === "Ada", "Ada has the flight out");
            return {
              words: "Ada flies out, and cannot come back. Each write of a batch succeeds or fails by itself.",
              marks: { n1: { fill: "hollow", text: "has made one write of two" } },
            };
          },
        },
        {
          title: "Two writes in a transaction",
          text: "On the next journey Ben is faster again. This time Ada sends the same two writes as a transaction.",
          question: "Who has the flight out afterwards?",
          options: ["Ada", "Ben", "nobody"],
          answer: 2,
          action: "Book with a transaction",
          async run() {
            await lab.put("n2", `seats/${second[1]}`, "", "Ben");
            expect((await book(lab, "n1", "transaction", "Ada", second)).status === 412, "the transaction is refused");
            await lab.get("n1", `seats/${second[0]}`, "", { expected: 404 });
            return {
              words: "Nobody. One condition did not hold, so neither key was written, and the seat is still for sale.",
              marks: { n1: { fill: "lit", text: "has written nothing" } },
            };
          },
        },
        {
          title: "The node dies",
          text: "On the third journey both seats are free. Ada’s transaction commits through n1, and n1 is killed. Suppose that its answer never reached her: she sends the transaction to n2, with the same `Idempotency-Key`.",
          question: "What does n2 tell her?",
          options: ["the seats are taken", "the seats are hers", "only n1 knows"],
          answer: 1,
          action: "Book, kill, and book again",
          async run() {
            await book(lab, "n1", "transaction", "Ada", third);
            await lab.kill("n1");
            expect((await book(lab, "n2", "transaction", "Ada", third)).status === 200, "n2 knows the outcome");
            for (const seat of third) {
              expect((await lab.getJson("n2", pathOf(`seats/${seat}`))) === "Ada", "Ada has both seats");
            }
            return {
              words:
                "The seats are hers. The outcome is stored with one of the keys, at a majority of its replicas. So any node can look it up, and finish what a dead one has begun.",
              marks: { n2: { fill: "lit", text: "tells Ada: both are yours" } },
            };
          },
        },
      ],
    };
  },
};

/** Writes the name of the guest to each of the seats, under the condition that it is free. */
function book(
  lab: Lab,
  at: string,
  route: "batch" | "transaction",
  guest: string,
  seats: readonly string[],
): Promise<NodeResponse> {
  const value = btoa(JSON.stringify(guest));
  const writes = seats.map((key) => ({ bucket: "seats", key, value, ifAbsent: true }));
  const headers = { "Idempotency-Key": `${guest}-${seats[0]}` };
  return lab.ask(at, { method: "POST", path: `/v1/${route}`, body: { writes } }, { headers, expected: [200, 412] });
}
