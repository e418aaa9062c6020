/**
 * The lesson about timeouts, and changes that count once.
 */
import { expect, type Lesson } from "../lesson.js";
import { pathOf, tracePictureOf } from "../requests.js";

interface Count {
  readonly value: number;
}

const LATE_MS = 500;

export const ONCE: Lesson = {
  name: "once",
  title: "Did it count?",
  about: "Two generals, and counting once",
  lead: "Your request got no answer in time. Was the request lost, or only the answer? You cannot know.",
  moral: {
    text: "Give an idempotency key to each change that must be exact. Then it can be sent again, through any node.",
    code: "await db.bucket('visits').add('home', 1, {\n  idempotencyKey: 'visit-4711',\n})",
  },
  async prepare(lab) {
    const { key, owners } = await lab.placeKey("visits/home");
    const [asked, , late] = owners;
    const adding = (query: string) => ({ method: "POST", path: pathOf(key, query), body: { add: 1 } }) as const;
    const named = { "Idempotency-Key": "visit-4711" };
    const count = async () => {
      const response = await lab.retryUntil<Count>(asked, { method: "GET", path: pathOf(key, "r=ALL") }, [200, 404]);
      return response.status === 200 ? response.body.value : 0;
    };
    const marksOf = (value: number) =>
      Object.fromEntries(owners.map((id) => [id, { fill: "full", text: `counts ${value}` } as const]));

    /** On a busy machine the time may be over before anything was added. That shows nothing, so it is tried again. */
    const addIntoTimeout = (total: number, timeoutMs: number, headers: Readonly<Record<string, string>>) =>
      lab.until("an increment is made, but times out", async () => {
        const request = { ...adding(`w=ALL&timeout=${timeoutMs}ms`), headers };
        await lab.slow(late, { percent: 100, delayMs: LATE_MS });
        const response = await lab.sendOnce(asked, request);
        await lab.heal();
        if ((await count()) < total) return undefined;
        lab.show(asked, request, response);
        return tracePictureOf(response, { asked, verb: "write", owners }, "ALL");
      });

    return {
      owners,
      steps: [
        {
          title: "Count a visit, and get a timeout",
          text: `You add 1 to \`${key}\` at \`ALL\`. Just then the answers of ${late} come late, so you get the status 504.`,
          question: "What does the counter say afterwards?",
          options: ["0: the request has failed", "1", "it is damaged"],
          answer: 1,
          action: "Add 1",
          async run() {
            const picture = await addIntoTimeout(1, 0.6 * LATE_MS, {});
            expect((await lab.get<Count>(asked, key, "")).body.value === 1, "the visit counts");
            return {
              words:
                "1. The replicas had stored it, and only an answer was missing. Nothing is rolled back. A timeout does not mean “no”, it means “I do not know”.",
              picture,
              marks: marksOf(1),
            };
          },
        },
        {
          title: "Try again",
          text: "Your program has seen only the error. So it does what programs do, and sends the request again.",
          question: "What does the counter say now?",
          options: ["1", "2", "the second request is refused"],
          answer: 1,
          action: "Add 1 again",
          async run() {
            const response = await lab.ask<Count>(asked, adding("w=ALL"));
            expect(response.body.value === 2, "the visit counts twice");
            return {
              words: "2, for one visit. To the cluster a repeated request looks exactly like a second visitor.",
              picture: tracePictureOf(response, { asked, verb: "write", owners }, "ALL"),
              marks: marksOf(2),
            };
          },
        },
        {
          title: "Give the change an idempotency key",
          text: "The next visit meets a timeout too, and is sent again. But both requests have the same `Idempotency-Key`.",
          question: "The counter was 2. What is it then?",
          options: ["2", "3", "4"],
          answer: 1,
          action: "Add 1, twice",
          async run() {
            // An idempotent write reads first, so the time must be enough for one late reply, and not for two.
            const picture = await addIntoTimeout(3, 1.8 * LATE_MS, named);
            const response = await lab.ask<Count>(late, adding("w=ALL"), { headers: named });
            expect(response.body.value === 3, "the visit with an idempotency key counts once");
            return {
              words: `3. The idempotency key is stored with the counter, so even ${late} knew the second request, and has only answered it.`,
              picture,
              marks: marksOf(3),
            };
          },
        },
      ],
    };
  },
};
