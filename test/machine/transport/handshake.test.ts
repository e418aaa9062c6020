import assert from "node:assert/strict";
import { describe, test } from "node:test";
import * as fc from "fast-check";
import { VERSION } from "../../../src/core/membership/cluster-version.js";
import { abridged, firstDifference, printable, writeFacts, writeNames } from "../../../src/machine/transport/facts.js";
import {
  Handshake,
  type HandshakeEnd,
  type MacContext,
  messageWithMac,
  newInstance,
  type Party,
  verifiedBody,
} from "../../../src/machine/transport/handshake.js";
import { refusalSentence } from "../../../src/machine/transport/refusals.js";
import { SimRandom } from "../../../src/sim/random.js";
import { equalBytes, utf8 } from "../../../src/util/bytes.js";
import { below } from "../../../src/util/seeded-random.js";

const random = new SimRandom("handshakes");
const SECRET = utf8("correct horse battery staple");
const FACTS = [
  ["cluster", "murmur-demo"],
  ["partitions", "1024"],
] as const;

function party(self: string, changes: Partial<Party> = {}): Party {
  return {
    self,
    instance: newInstance(random),
    facts: FACTS,
    secret: undefined,
    ageMs: () => 0,
    isSettled: () => false,
    admit: () => undefined,
    ...changes,
  };
}

interface Talk {
  readonly dialler: HandshakeEnd | undefined;
  readonly acceptor: HandshakeEnd | undefined;
  /** All messages, in order. */
  readonly wire: ReadonlyArray<{ readonly by: "dialler" | "acceptor"; readonly message: Uint8Array }>;
}

/** Exchanges messages until neither side has more. `onWire` may change or drop them. */
function talk(
  one: Party,
  other: Party,
  dialled = other.self,
  onWire: (message: Uint8Array, index: number) => Uint8Array | undefined = (message) => message,
): Talk {
  const machines = {
    dialler: new Handshake(one, dialled, random),
    acceptor: new Handshake(other, undefined, random),
  };
  const ends: { dialler: HandshakeEnd | undefined; acceptor: HandshakeEnd | undefined } = {
    dialler: undefined,
    acceptor: undefined,
  };
  const wire: Array<{ by: "dialler" | "acceptor"; message: Uint8Array }> = [];
  const say = (by: "dialler" | "acceptor", messages: readonly Uint8Array[]): void => {
    for (const message of messages) wire.push({ by, message });
  };
  say("dialler", machines.dialler.open());
  for (let next = 0; next < wire.length; next++) {
    const { by, message } = wire[next] as (typeof wire)[number];
    const hearer = by === "dialler" ? "acceptor" : "dialler";
    const heard = onWire(message, next);
    if (heard === undefined || ends[hearer] !== undefined) continue;
    const step = machines[hearer].onMessage(heard);
    say(hearer, step.toSend);
    ends[hearer] = step.end;
  }
  return { ...ends, wire };
}

function difference(end: HandshakeEnd | undefined): string {
  assert.equal(end?.kind, "refused", `not refused but ${end?.kind}`);
  const { peer, field, ours, theirs } = end.refusal;
  return `${peer} | ${field} | ${ours} | ${theirs}`;
}

describe("the handshake", () => {
  test("two nodes of one cluster accept each other, and learn the other's process id", () => {
    for (const secret of [undefined, SECRET]) {
      const one = party("n1", { secret });
      const two = party("n2", { secret });
      const { dialler, acceptor, wire } = talk(one, two);
      assert.ok(dialler?.kind === "accepted" && acceptor?.kind === "accepted");
      assert.deepEqual([dialler.peer, acceptor.peer], ["n2", "n1"]);
      assert.ok(equalBytes(dialler.instance, two.instance) && equalBytes(acceptor.instance, one.instance));
      assert.equal(wire.length, 6);
    }
  });

  test("a different fact is named on both sides, with both values", () => {
    for (const secret of [undefined, SECRET]) {
      for (const [index, [field, value]] of FACTS.entries()) {
        const facts = FACTS.map((fact, at) => (at === index ? ([field, "else"] as const) : fact));
        const { dialler, acceptor } = talk(party("n1", { secret, facts }), party("n2", { secret }));
        assert.equal(difference(dialler), `n2 | ${field} | else | ${value}`);
        assert.equal(difference(acceptor), `n1 | ${field} | ${value} | else`);
      }
    }
  });

  test("a fact that only one side has is a difference", () => {
    const { dialler, acceptor } = talk(party("n1", { facts: [...FACTS, ["buckets", "b7"]] }), party("n2"));
    assert.equal(difference(dialler), "n2 | buckets | b7 | (absent)");
    assert.equal(difference(acceptor), "n1 | buckets | (absent) | b7");
  });

  test("a secret on one side only is refused on both", () => {
    const { dialler, acceptor } = talk(party("n1", { secret: SECRET }), party("n2"));
    assert.equal(difference(dialler), "n2 | secret | a secret | no secret");
    assert.equal(difference(acceptor), "n1 | secret | no secret | a secret");
  });

  test("different secrets are refused on both sides, before any fact is sent", () => {
    const one = party("n1", { secret: utf8("guess") });
    const two = party("n2", { secret: SECRET });
    const { dialler, acceptor, wire } = talk(one, two);
    assert.equal(difference(dialler), "n2 | secret | a different secret | a secret");
    assert.equal(difference(acceptor), "n1 | secret | a secret | a different secret");
    const said = Buffer.concat(wire.map(({ message }) => message)).toString("latin1");
    for (const hidden of ["murmur-demo", "1024", "guess", "correct horse"]) assert.ok(!said.includes(hidden));
  });

  test("an acceptor without the secret gets no facts either", () => {
    const dialler = new Handshake(party("n1", { secret: SECRET }), "n2", random);
    const impostor = new Handshake(party("n2", { secret: utf8("guess") }), undefined, random);
    const hello = impostor.onMessage(dialler.open()[0] as Uint8Array).toSend[0] as Uint8Array;
    assert.equal(dialler.onMessage(hello).toSend.length, 1);
    // It skips the check that it cannot make, and invents a reply: kind 3, a body, a MAC.
    const { toSend, end } = dialler.onMessage(Buffer.concat([Buffer.from([3]), Buffer.alloc(60, 1)]));
    assert.equal(difference(end), "n2 | secret | a secret | a different secret");
    assert.ok(!Buffer.concat(toSend).toString("latin1").includes("murmur-demo"));
  });

  test("a dialler that reached another node is refused, naming both", () => {
    const { dialler, acceptor } = talk(party("n1"), party("n3"), "n2");
    assert.equal(difference(dialler), "n2 | node id | n2 | n3");
    assert.equal(difference(acceptor), "n1 | node id | n3 | n2");
  });

  test("the acceptor can refuse at the end", () => {
    const objection = { field: "node id", ours: "n1 of process aa", theirs: "n1 of process bb" };
    const { dialler, acceptor } = talk(party("n1"), party("n2", { admit: () => objection }));
    assert.equal(difference(acceptor), "n1 | node id | n1 of process aa | n1 of process bb");
    assert.equal(difference(dialler), "n2 | node id | n1 of process bb | n1 of process aa");
  });

  test("the acceptor makes its last check only for a peer that passed all others", () => {
    const admit = (): never => assert.fail("asked about a stranger");
    const strangers = [
      talk(party("n1", { secret: utf8("guess") }), party("n2", { secret: SECRET, admit })),
      talk(party("n1", { facts: [["cluster", "other"]] }), party("n2", { admit })),
    ];
    for (const { acceptor } of strangers) assert.equal(acceptor?.kind, "refused");
  });

  test("another version of the protocol is named, whatever follows in its hello", () => {
    const { dialler, acceptor } = talk(party("n1"), party("n2"), "n2", (message, index) => {
      if (index !== 0) return message;
      const hello = Buffer.concat([message, utf8("and more")]);
      hello.writeUInt16BE(9, 1);
      return hello;
    });
    assert.equal(difference(acceptor), "n1 | protocol | 5 | 9");
    assert.equal(difference(dialler), "n2 | protocol | 9 | 5");
  });

  test("the node that no member has accepted, otherwise the younger one, is probably misconfigured", () => {
    const seniors = (one: Partial<Party>, two: Partial<Party>): [boolean, boolean] => {
      const { dialler, acceptor } = talk(party("n1", one), party("n2", { ...two, facts: [] }));
      assert.ok(dialler?.kind === "refused" && acceptor?.kind === "refused");
      return [dialler.bySenior, acceptor.bySenior];
    };
    assert.deepEqual(seniors({ ageMs: () => 10 }, { ageMs: () => 5000 }), [true, false]);
    assert.deepEqual(seniors({ ageMs: () => 5000 }, { ageMs: () => 10 }), [false, true]);
    assert.deepEqual(seniors({ ageMs: () => 5000 }, { ageMs: () => 10, isSettled: () => true }), [true, true]);
    assert.deepEqual(seniors({}, {}), [false, false]);
  });
});

describe("a handshake among strangers", () => {
  test("recorded messages cannot be replayed", () => {
    const one = party("n1", { secret: SECRET });
    const two = party("n2", { secret: SECRET });
    const recorded = talk(one, two).wire.filter(({ by }) => by === "dialler");
    const acceptor = new Handshake(two, undefined, random);
    acceptor.onMessage(recorded[0]?.message as Uint8Array);
    const { end } = acceptor.onMessage(recorded[1]?.message as Uint8Array);
    assert.equal(difference(end), "n1 | secret | a secret | a different secret");
  });

  test("a node's own messages, sent back to it, are no proof", () => {
    const dialler = new Handshake(party("n1", { secret: SECRET }), "n2", random);
    const impostor = new Handshake(party("n2", { secret: utf8("guess") }), undefined, random);
    const hello = impostor.onMessage(dialler.open()[0] as Uint8Array).toSend[0] as Uint8Array;
    const [proof] = dialler.onMessage(hello).toSend as [Uint8Array];
    const { end } = dialler.onMessage(Buffer.concat([Buffer.from([3]), proof.subarray(1)]));
    assert.equal(difference(end), "n2 | secret | a secret | a different secret");
  });

  test("a MAC is valid for one sender, one kind of message and one pair of hellos", () => {
    const context = { diallerHello: utf8("a"), acceptorHello: utf8("b"), sender: "dialler", kind: 3 } as const;
    const message = messageWithMac(SECRET, context, utf8("body"));
    assert.ok(verifiedBody(SECRET, context, message) !== undefined);
    for (const change of [
      { sender: "acceptor" },
      { kind: 2 },
      { diallerHello: utf8("c") },
      { acceptorHello: utf8("c") },
    ]) {
      assert.equal(verifiedBody(SECRET, { ...context, ...change } as MacContext, message), undefined);
    }
  });

  test("with a secret any changed bit in any message after the hello is found", async () => {
    const one = party("n1", { secret: SECRET });
    const two = party("n2", { secret: SECRET });
    await fc.assert(
      fc.property(fc.integer({ min: 2, max: 5 }), fc.nat(), fc.integer({ min: 1, max: 255 }), (which, place, flip) => {
        const { dialler, acceptor } = talk(one, two, "n2", (message, index) => {
          if (index !== which) return message;
          const altered = Buffer.from(message);
          const at = place % altered.length;
          altered[at] = (altered[at] as number) ^ flip;
          return altered;
        });
        assert.ok(dialler?.kind !== "accepted" || acceptor?.kind !== "accepted");
      }),
    );
  });

  test("thirty thousand garbled handshakes never crash, and never succeed without the secret", () => {
    const chance = new SimRandom("garbled talks");
    const one = party("n1", { secret: utf8("guess") });
    const two = party("n2", { secret: SECRET });
    for (let round = 0; round < 30_000 / 6; round++) {
      const garble = (message: Uint8Array): Uint8Array | undefined => {
        const kind = below(chance, 6);
        if (kind === 0) return message.subarray(0, below(chance, message.length + 1));
        if (kind === 1) return Buffer.concat([message, Buffer.alloc(below(chance, 50), chance.u32())]);
        if (kind === 2)
          return Uint8Array.from(message, (byte) => (below(chance, 20) === 0 ? chance.u32() & 255 : byte));
        if (kind === 3) return Uint8Array.from({ length: below(chance, 80) }, () => chance.u32() & 255);
        return message;
      };
      const { dialler, acceptor } = talk(one, two, "n2", garble);
      assert.notEqual(dialler?.kind, "accepted");
      assert.notEqual(acceptor?.kind, "accepted");
    }
  });

  test("an unexpected message ends the handshake without a reply", () => {
    const acceptor = new Handshake(party("n2"), undefined, random);
    const { toSend, end } = acceptor.onMessage(Buffer.from([4]));
    assert.deepEqual(toSend, []);
    assert.deepEqual(end, { kind: "broken", detail: "a message of kind 4 instead of hello" });
    assert.equal(new Handshake(party("n2"), undefined, random).onMessage(new Uint8Array(0)).end?.kind, "broken");
    assert.equal(new Handshake(party("n2"), undefined, random).onMessage(Buffer.from([5])).end?.kind, "broken");
  });
});

describe("versions", () => {
  const HELLO = 1;
  const FACTS_MESSAGE = 3;
  const FLAGS_FROM_END = 9;
  const SENDS_NAMES = 128;
  const PREVIOUS = ["conversion", `version-${VERSION - 1}`];
  const outcomeOf = (end: HandshakeEnd | undefined) =>
    end?.kind === "accepted" ? end.version : end?.kind === "refused" ? refusalSentence(end.refusal) : end;
  /** How the handshake ends for a dialler and for an acceptor whose peer sends these names. */
  const beside = (names: readonly string[], changes: Partial<Party> = {}) => {
    const facts = Buffer.concat([Buffer.of(FACTS_MESSAGE), writeFacts(FACTS), writeNames([], names)]);
    const replacing = (nth: number) => {
      let seen = 0;
      return (sent: Uint8Array) => (sent[0] === FACTS_MESSAGE && ++seen === nth ? facts : sent);
    };
    const { dialler } = talk(party("n1", changes), party("n2"), "n2", replacing(1));
    const { acceptor } = talk(party("n2"), party("n1", changes), "n1", replacing(2));
    assert.equal(outcomeOf(dialler), outcomeOf(acceptor));
    return outcomeOf(dialler);
  };

  test("both nodes learn the version of the other, and whether it has TLS", () => {
    const { dialler, acceptor } = talk(party("n1", { secret: SECRET, hasTls: true }), party("n2", { secret: SECRET }));
    const told = [dialler, acceptor].map((end) => end?.kind === "accepted" && `${end.version} ${end.hasTls}`);
    assert.deepEqual(told, [`${VERSION} false`, `${VERSION} true`]);
  });

  test("a later release and the previous one are accepted", () => {
    assert.equal(beside(["time-travel", `version-${VERSION + 1}`]), VERSION + 1);
    assert.equal(beside(PREVIOUS), VERSION - 1);
  });

  test("a peer has the highest version that it names, in any order", () => {
    assert.equal(beside([...PREVIOUS, `version-${VERSION}`]), VERSION);
    assert.equal(beside([`version-${VERSION}`, ...PREVIOUS]), VERSION);
  });

  test("0.12.0, which takes the first version that is named, finds its own", () => {
    assert.equal(
      Buffer.from(writeNames(["tls"]))
        .toString("latin1")
        .match(/version-\d+/)?.[0],
      "version-12",
    );
  });

  test("an older release is refused with both remedies", () => {
    const remedies =
      /n2: its release is too old.* upgrade all nodes to 0\.12\.0 first, or stop them all .* new release$/;
    for (const names of [["conversion"], [`version-${VERSION - 2}`]]) assert.match(String(beside(names)), remedies);
    const { acceptor } = talk(party("n2"), party("n1"), "n1", (sent) =>
      sent.map((byte, at) => (sent[0] === HELLO && at === sent.length - FLAGS_FROM_END ? byte & ~SENDS_NAMES : byte)),
    );
    assert.match(String(outcomeOf(acceptor)), remedies);
  });

  test("a node that has stored new data refuses the previous release too", () => {
    const withNewData = { lowestVersion: () => VERSION };
    assert.match(String(beside(PREVIOUS, withNewData)), /0\.12\.0 cannot read: upgrade the node that runs 0\.12\.0$/);
    assert.equal(beside([`version-${VERSION}`], withNewData), VERSION);
  });
});

describe("facts", () => {
  test("equal facts have no difference, in any order", () => {
    assert.equal(firstDifference(FACTS, [...FACTS].reverse()), undefined);
    assert.equal(firstDifference([], []), undefined);
  });

  test("a long value is shortened, and still differs from another one", () => {
    const buckets = (type: string) => `${"users=register/3 ".repeat(200)}${type}`;
    const one = abridged([["buckets", buckets("set")]]);
    const two = abridged([["buckets", buckets("counter")]]);
    assert.equal(firstDifference(one, abridged([["buckets", buckets("set")]])), undefined);
    const difference = firstDifference(one, two);
    assert.ok(difference?.field === "buckets" && difference.ours.startsWith("users=register/3 "));
    assert.equal(printable(difference.ours), difference.ours, "a refusal shows all of it");
    assert.equal(abridged(FACTS)[0]?.[1], "murmur-demo");
  });

  test("the refusal is a sentence", () => {
    const sentence = refusalSentence({ peer: "n2", field: "cluster", ours: "a", theirs: "b" });
    assert.equal(sentence, 'no connection with n2: cluster is "a" here and "b" there');
  });

  test("a stranger's text cannot write to the terminal", () => {
    assert.equal(printable("\u001b[2Jn1\nn2\u202e é 鳥"), "?[2Jn1?n2? é 鳥");
    assert.equal(printable("x".repeat(9999)).length, 256);
  });
});
