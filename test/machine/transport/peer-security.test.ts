/** Connections between nodes: with a secret, with TLS by it, with and without both while a cluster is being secured. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, afterEach, before, describe, test } from "node:test";
import { type Issued, newAuthority, newNodeCertificate } from "../../../src/cli/setup/certificates.js";
import { type SecurityConfig, tlsFilesOf } from "../../../src/core/config/cluster.js";
import type { Cancel } from "../../../src/core/ports.js";
import { Certificate } from "../../../src/machine/system/certificate.js";
import { RealClock } from "../../../src/machine/system/clock.js";
import { PeerSecurity } from "../../../src/machine/transport/peer-security.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { utf8 } from "../../../src/util/bytes.js";
import { eventually } from "../../eventually.js";
import { closeAll, connected, exchange, isConnected, listen, type Member, wire } from "./tcp.js";

const OPEN = { secret: undefined, allowedHosts: [], allowedOrigins: [] };
const SECRET = utf8("the secret of the cluster");

function member(id: string, security: Partial<SecurityConfig>): Promise<Member> {
  const whole = { ...OPEN, ...security };
  return listen(id, {
    secret: whole.secret,
    security: new PeerSecurity({ cluster: "demo", nodes: [], security: whole }, id),
  });
}

async function pair(one: Partial<SecurityConfig>, two: Partial<SecurityConfig>): Promise<[Member, Member]> {
  const members: [Member, Member] = [await member("n1", one), await member("n2", two)];
  wire(members);
  return members;
}

/** A clock on which the waits for changed files are short. */
class QuickClock extends RealClock {
  override after(ms: number, fn: () => void): Cancel {
    return super.after(ms / 500, fn);
  }
}

afterEach(closeAll);

describe("nodes with a secret", () => {
  const steps: [string, Partial<SecurityConfig>][] = [
    ["nothing", {}],
    ["TLS and a secret accepted", { secret: SECRET, plainPeers: true }],
    ["TLS and a secret required", { secret: SECRET, plainPeers: false }],
  ];
  for (const [index, [name, security]] of steps.entries()) {
    for (const [other, theirs] of steps.slice(index, index + 2)) {
      test(`connect: ${name}, and ${other}`, async () => {
        const [one, two] = await pair(security, theirs);
        await connected([one, two]);
        await exchange(one, two);
        await exchange(two, one);
        assert.deepEqual([...one.verdicts, ...two.verdicts], []);
      });
    }
  }

  test("are refused by name when they have another one", async () => {
    const [one, two] = (await pair({ secret: SECRET, plainPeers: false }, { secret: SECRET, plainPeers: false })) as [
      Member,
      Member,
    ];
    await connected([one, two]);
    const stranger = await member("n3", { secret: utf8("a guess of the secret"), plainPeers: false });
    wire([one, two, stranger]);
    await eventually(() => stranger.verdicts.length > 0);
    assert.equal(stranger.verdicts[0]?.field, "secret");
    await exchange(one, two);
    assert.deepEqual([one.verdicts, two.verdicts], [[], []]);
    assert.ok(!isConnected(one, "n3"));
  });

  test("go on while the secret is replaced in its file", async () => {
    const folder = mkdtempSync(join(tmpdir(), "murmur-secret-"));
    const files = ["n1", "n2"].map((id) => join(folder, id));
    const logged: string[] = [];
    const log = { info: (sentence: string) => void logged.push(sentence), warn: () => {} };
    const write = (index: number, content: string) => {
      writeFileSync(files[index] as string, content, { mode: 0o600 });
      const before = logged.length;
      return eventually(() => logged.length > before);
    };
    const [old, both, swapped, fresh] = [
      "the old secret of all",
      "# several secrets\nthe old secret of all\nthe new secret of all\n",
      "# several secrets\nthe new secret of all\nthe old secret of all\n",
      "the new secret of all",
    ] as const;
    const members = files.map((secretFile, index) => {
      writeFileSync(secretFile, old, { mode: 0o600 });
      const security = { ...OPEN, secret: utf8(old), secretFile, plainPeers: false };
      const peerSecurity = new PeerSecurity({ cluster: "demo", nodes: [], security }, `n${index + 1}`);
      peerSecurity.open(new QuickClock(), log);
      return listen(`n${index + 1}`, { security: peerSecurity });
    });
    const [one, two] = (await Promise.all(members)) as [Member, Member];
    for (const content of [both, swapped, fresh]) {
      for (const index of [0, 1]) {
        await write(index, content);
        for (const { transport } of [one, two]) transport.setPeers([]);
        wire([one, two]);
        await connected([one, two]);
      }
    }
    rmSync(folder, { recursive: true });
    assert.deepEqual([...one.verdicts, ...two.verdicts], []);
  });

  test("outvote two that accept each other with another secret", async () => {
    const right = await Promise.all(["n1", "n2", "n3"].map((id) => member(id, { secret: SECRET, plainPeers: false })));
    wire(right);
    await connected(right);
    const other = { secret: utf8("the secret of former times"), plainPeers: false };
    const wrong = [await member("n4", other), await member("n5", other)];
    wire(wrong);
    await connected(wrong);
    wire([...right, ...wrong]);
    await eventually(() => wrong.every(({ verdicts }) => verdicts[0]?.field === "secret"));
    assert.deepEqual(
      right.flatMap(({ verdicts }) => verdicts),
      [],
    );
  });

  test("refuse one without a secret by name", async () => {
    const [one, two] = await pair({ secret: SECRET, plainPeers: false }, {});
    await eventually(() => two.warnedOf("secret") !== undefined && one.warnedOf("TLS") !== undefined);
    assert.equal(two.warnedOf("secret")?.facts.theirs, "a secret");
    assert.equal(one.warnedOf("TLS")?.facts.theirs, "none");
  });
});

describe("nodes with certificates", () => {
  const DAY_MS = 86_400_000;
  let folder: string;
  let authority: Issued;

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), "murmur-certs-"));
    authority = await newAuthority("demo");
  });
  after(() => rmSync(folder, { recursive: true }));

  function write(id: string, { cert, key }: Issued, ca = authority.cert): void {
    writeFileSync(join(folder, `${id}.crt`), cert);
    writeFileSync(join(folder, `${id}.key`), key, { mode: 0o600 });
    writeFileSync(join(folder, `${id}-ca.crt`), ca);
  }

  /** A member whose certificate is for `names`; default: the member itself. */
  async function certified(id: string, issued?: Issued, ca?: string, changes: Partial<SecurityConfig> = {}) {
    write(id, issued ?? (await newNodeCertificate(authority, { cluster: "demo", id, hosts: ["127.0.0.1"] })), ca);
    const tls = { ca: join(folder, "{id}-ca.crt"), cert: join(folder, "{id}.crt"), key: join(folder, "{id}.key") };
    const clock = { after: () => () => {}, nowMs: () => 0, wallMs: () => 0, wallUs: () => 0 };
    const certificate = new Certificate(tlsFilesOf(tls, id), clock, { info: () => {}, warn: () => {} }, new SimMeter());
    const config = { cluster: "demo", nodes: [], security: { ...OPEN, tls, ...changes } };
    return listen(id, { security: new PeerSecurity(config, id, certificate) });
  }

  test("connect, also to one that accepts both", async () => {
    const members = [
      await certified("n1"),
      await certified("n2"),
      await certified("n3", undefined, undefined, { plainPeers: true }),
    ];
    wire(members);
    await connected(members);
    await exchange(members[0] as Member, members[2] as Member);
  });

  test("with plainPeers, stay connected without TLS where TLS fails, and say so", async () => {
    const both = { secret: SECRET, plainPeers: true };
    const names = { cluster: "demo", id: "n3", hosts: [] };
    const members = [
      await certified("n1", undefined, undefined, both),
      // It still has the secret alone, which makes another kind of TLS.
      await member("n2", both),
      await certified("n3", await newNodeCertificate(await newAuthority("demo"), names), undefined, both),
    ] as const;
    wire(members);
    await connected(members);
    for (const other of [members[1], members[2]]) {
      await exchange(members[0], other);
      await exchange(other, members[0]);
      assert.ok(
        members[0].warnings.some(({ sentence }) => sentence.startsWith(`connected to ${other.id} without TLS`)),
      );
    }
    assert.deepEqual(
      members.flatMap(({ verdicts }) => verdicts),
      [],
    );
  });

  const strangers: [string, () => Promise<[Issued, string?]>, RegExp][] = [
    [
      "of another node",
      async () => [await newNodeCertificate(authority, { cluster: "demo", id: "n9", hosts: [] })],
      /^for murmur:\/\/demo\/n9$/,
    ],
    [
      "of another cluster",
      async () => [await newNodeCertificate(authority, { cluster: "shop", id: "n3", hosts: [] })],
      /^for murmur:\/\/shop\/n3$/,
    ],
    [
      "of another authority",
      async () => [await newNodeCertificate(await newAuthority("demo"), { cluster: "demo", id: "n3", hosts: [] })],
      /^another one/,
    ],
  ];
  for (const [whose, issue, theirs] of strangers) {
    test(`refuse one with the certificate ${whose} by name`, async () => {
      const members = [await certified("n1"), await certified("n2")] as [Member, Member];
      wire(members);
      await connected(members);
      const stranger = await certified("n3", ...(await issue()));
      wire([...members, stranger]);
      await eventually(() => stranger.verdicts.length > 0 && members[0].warnedOf("certificate") !== undefined);
      assert.equal(stranger.verdicts[0]?.field, "certificate");
      assert.match(String(members[0].warnedOf("certificate")?.facts.theirs), theirs);
      assert.deepEqual([members[0].verdicts, members[1].verdicts], [[], []]);
      assert.ok(!isConnected(members[0], "n3") && !isConnected(stranger, "n1"));
    });
  }

  test("do not start with an expired one, or with another's key", async () => {
    const names = { cluster: "demo", id: "n1", hosts: [] };
    const old = await newNodeCertificate(authority, names, Date.now() - 4000 * DAY_MS);
    await assert.rejects(certified("n1", old), /has expired on .*`murmur certs` renews it/);
    const { cert } = await newNodeCertificate(authority, names);
    await assert.rejects(certified("n1", { cert, key: old.key }), /does not belong to the certificate/);
  });
});
