/**
 * The lesson about siblings, with the shopping cart of the Dynamo paper.
 */
import type { SiblingsResponse } from "../../../api/responses.js";
import { expect, type Lesson } from "../lesson.js";
import { tracePictureOf } from "../requests.js";

type Cart = readonly string[];

const FIRST: Cart = ["milk"];
const OF_ADA: Cart = ["milk", "tea"];
const OF_BEN: Cart = ["milk", "eggs"];
const MERGED: Cart = ["milk", "tea", "eggs"];

const named = (cart: Cart) => cart.join(", ");
const having = (context: string) => ({ headers: { "Murmur-Context": context } });

export const CART: Lesson = {
  name: "cart",
  title: "Two phones, one cart",
  about: "Version vectors and siblings",
  lead: "Two people change the same value, and neither knows of the other. A shop must not lose what either has added.",
  moral: {
    text: "Read, merge, and write with the context. A merge function of the bucket can do that for each read, and the type `set` needs none.",
    code: "const carts = db.bucket('carts')\nconst { values, context } = await carts.get('home')\nconst merged = [...new Set(values.flat())]\nawait carts.put('home', merged, { context })",
  },
  async prepare(lab) {
    const { key, owners } = await lab.placeKey("carts/home");
    const [left, , right] = owners;
    const fork = { kind: "fork", from: named(FIRST), values: [named(OF_ADA), named(OF_BEN)] } as const;
    let context = "";
    return {
      owners,
      steps: [
        {
          title: "Both add something, during a network partition",
          text: `The cart has milk, and both phones have read it. Then ${right} is cut off. Ada adds tea through ${left}, and Ben adds eggs through ${right}, both at \`ONE\`.`,
          question: "Which write is refused?",
          options: ["the second one", `the one through ${right}`, "neither"],
          answer: 2,
          action: "Partition, and write twice",
          async run() {
            await lab.put(left, key, "w=ALL", FIRST);
            ({ context } = await lab.get(left, key, "r=ALL"));
            await lab.cut([[right], lab.besides(right)]);
            await lab.put(left, key, "w=ONE", OF_ADA, having(context));
            const response = await lab.put(right, key, "w=ONE", OF_BEN, having(context));
            const marks = {
              ...(await lab.settled(owners.slice(0, 2), key, OF_ADA)),
              ...(await lab.settled([right], key, OF_BEN)),
            };
            return {
              words:
                "Neither: the cart is always writable. Each write has brought the context of its read, which says “I replace the cart with milk, and nothing else”.",
              picture: tracePictureOf(response, { asked: right, verb: "write", owners }, "ONE"),
              marks,
            };
          },
        },
        {
          title: "Heal the network, and read",
          text: "The replicas meet again, with two different carts. Ben has written last.",
          question: "Which cart does a read get?",
          options: ["Ben’s, the last one", "Ada’s, which two replicas have", "both"],
          answer: 2,
          action: "Heal and read",
          async run() {
            await lab.heal();
            const response = await lab.get<SiblingsResponse>(left, key, "r=ALL", { expected: 300 });
            const carts = response.body.siblings.map(({ value }) => JSON.parse(atob(value)) as Cart);
            context = response.context;
            return {
              words:
                "Both, with the status 300. Neither write knew of the other, so the store does not choose: it keeps them as siblings. A `register` would have dropped the tea.",
              picture: { ...fork, values: [...new Set(carts.map(named))].sort().reverse() },
              marks: Object.fromEntries(owners.map((id) => [id, { fill: "full", text: "has both carts" }])),
            };
          },
        },
        {
          title: "Merge them",
          text: "Only your program knows what a cart means. It puts all items into one, and writes that with the context of the last read.",
          question: "How many values has the key then?",
          options: ["one", "two", "three"],
          answer: 0,
          action: "Write the merged cart",
          async run() {
            await lab.put(left, key, "", MERGED, having(context));
            const response = await lab.get<Cart>(right, key, "");
            expect(response.status === 200, "one cart is left");
            return {
              words:
                "One. The context has named both siblings, so the write has replaced both. Without a context it would have been a third.",
              picture: { ...fork, joined: named(response.body) },
              marks: await lab.settled(owners, key, MERGED),
            };
          },
        },
      ],
    };
  },
};
