/** The sentence with which `murmur status` begins, for each thing that can be wrong. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { GROWTH_CAUSES } from "../../src/core/repair/collection/dead-records.js";
import { type NodeReport, type Verdict, verdictOf } from "../../src/server/survey/verdict.js";

const NOW_MS = Date.UTC(2027, 0, 1);
const IDS = ["n1", "n2", "n3", "n4"];
const PLACEMENTS = [{ replication: 3, owners: IDS.map((left) => IDS.filter((id) => id !== left)) }];

/** What nodes report beyond a healthy node's facts. `misses`: whom it sees as down. `silent`: it does not respond. */
type Changes = Readonly<Record<string, (Partial<NodeReport> & { readonly misses?: readonly string[] }) | "silent">>;

function verdict(changes: Changes, down: readonly string[] = []): Verdict {
  const reports = IDS.flatMap((self): NodeReport[] => {
    const own = changes[self] ?? {};
    if (own === "silent" || down.includes(self)) return [];
    const nodes = IDS.map((node) => {
      const state = (own.misses ?? down).includes(node) ? ("down" as const) : ("up" as const);
      return { node, state, rebuilding: 0, clockOffsetMs: 0 };
    });
    return [{ self, version: "0.2.0", clockMs: NOW_MS, nodes, ...own }];
  });
  return verdictOf(reports as [NodeReport], PLACEMENTS);
}

const ending = (nodeDays: number, authorityDays: number) => {
  return {
    certificateEnds: { nodeMs: NOW_MS + nodeDays * 86_400_000, authorityMs: NOW_MS + authorityDays * 86_400_000 },
  };
};
const seeing = (n2: object) => {
  const seen = { state: "up" as const, rebuilding: 0, clockOffsetMs: 0 };
  return { nodes: IDS.map((node) => ({ node, ...seen, ...(node === "n2" && n2) })) };
};
const archived = (archive: Partial<NodeReport["archive"]>) =>
  verdict({ n1: { cluster: "shop" }, n2: { archive: { lagMs: 0, needsBackup: false, ...archive } } });
const paused = (hasLeader: boolean) => verdict({ n1: { pausedBucket: { bucket: "users", hasLeader } } });
const hints = { hints: [{ node: "n2", hints: 600 }] };

test("each trouble has a level, a sentence that names the node, and a command", () => {
  const cases: readonly (readonly [Verdict, Verdict["level"], RegExp, string?])[] = [
    [verdict({ n1: ending(22, 61) }), "ok", /^All is well: all 4 nodes are up and ready\.$/],
    [archived({ failure: "its folder is missing" }), "warning", /n2 is not written.* mount its/, "murmur archive init"],
    [paused(true), "warning", /^The writes of the bucket users are paused/, "murmur log"],
    [paused(false), "error", /is known at n1: mend the links .* start a majority/, "murmur log recover"],
    [archived({ needsBackup: true }), "warning", /n2 is new or had a gap/, "murmur backup DIR"],
    [
      archived({ needsBackup: true, ownBackups: { bytes: 0 } }),
      "warning",
      /n2 .* makes itself/,
      "murmur backup --list",
    ],
    [archived({ ownBackups: { bytes: 1, problem: "no room" } }), "warning", /n2 .*\(no room\)/, "murmur backup --list"],
    [archived({ failure: "its folder is missing" }), "warning", /restart a container/, "murmur archive init"],
    [
      verdict({ n2: { slowDisk: { state: "slow", syncMs: 510 } } }),
      "warning",
      /^The disk of n2 is slow.* 0\.5 s/,
      "murmur slow",
    ],
    [
      verdict({ n3: { slowDisk: { state: "hung", syncMs: 7000 } } }, ["n2"]),
      "error",
      /^The disk of n3 is hung.* 7 s/,
      "murmur ok-to-stop n3",
    ],
    [
      verdict({ n3: { failingDisk: { state: "refusing", detail: "SQLITE_IOERR" } } }),
      "error",
      /^The disk of n3 refuses writes \(SQLITE_IOERR\)/,
      "murmur ok-to-stop n3",
    ],
    [
      verdict({ n2: { disk: "full" }, n3: { failingDisk: { state: "deleted", detail: "" } } }),
      "error",
      /^The files of n3 were deleted.*`murmur export`.*move what is left of its data directory aside/,
      "murmur ok-to-stop n3",
    ],
    [
      verdict({ n3: { failingDisk: { state: "deleted", detail: "", isReplaced: true } } }),
      "error",
      /^Another store lies in the data directory of n3.*: keep those files/,
      "murmur ok-to-stop n3",
    ],
    [verdict({ n2: "silent" }), "ok", /as far as n1 knows, but n2 could not be asked/],
    ...Object.entries(GROWTH_CAUSES).map(([cause, because]) => {
      const growing = verdict({ n3: { deadRecordGrowth: { records: 2500, forMs: 86_400_000, cause, because } } });
      return [growing, "warning", /grown for 24 h, to 2,500 at n3, because /, because.split("`")[1] ?? "none"] as const;
    }),
    [verdict({}, ["n2"]), "warning", /^n2 is down, but every key still answers/, "murmur node n2"],
    [
      verdict({ n1: hints, n3: hints }, ["n2"]),
      "warning",
      /^n2 is down \(1,200 writes wait for it\)/,
      "murmur node n2",
    ],
    [verdict({}, ["n2", "n4"]), "error", /^n2 and n4 are down, so QUORUM fails in 2 of 4/, "murmur node n2"],
    [verdict({ n3: { waitsFor: "…" } }, ["n2"]), "error", /QUORUM may fail while n3 is not ready/, "murmur node n2"],
    [
      verdict({ n1: { misses: IDS.slice(1) } }),
      "error",
      /^n1 runs, but is cut off from n2, n3 and n4/,
      "murmur config check",
    ],
    [verdict({ n1: { misses: ["n3"] } }), "warning", /^n1 runs, but is cut off from n3:/, "murmur config check"],
    [verdict({ n2: { waitsFor: "start `n9`" } }), "warning", /^n2 is not ready \(start `n9`\)/, "murmur health"],
    [
      verdict({ n1: seeing({ rebuilding: 7 }), n2: "silent" }),
      "warning",
      /^n2 is not ready \(it is fetching 7/,
      "murmur health",
    ],
    [
      verdict({ n2: { refusing: "…", waitsFor: "…" } }),
      "error",
      /^The clock of n2 is off, so it refuses/,
      "murmur health",
    ],
    [
      verdict({ n1: seeing({ clockOffsetMs: -60_000 }), n2: "silent" }),
      "warning",
      /^The clock of n2 is off:/,
      "murmur health",
    ],
    [verdict({ n1: { waiting: ["n9"] } }, ["n2"]), "warning", /`murmur layout replace n2 n9`/, "murmur node n2"],
    [
      verdict({ n2: { missingCopies: [{ bucket: "*", replication: 1, inFile: 3 }] } }),
      "warning",
      /^The cluster file of n2 asks for replication 3, but the layout has only 1/,
      "murmur layout set --replication 3",
    ],
    [verdict({ n3: { disk: "full" } }), "error", /^The disk of n3 is full/, "murmur buckets n3"],
    [
      verdict({ n3: { disk: "low" }, n4: { disk: "low" } }),
      "warning",
      /^The disks of n3 and n4 are getting/,
      "murmur buckets n3",
    ],
    [
      verdict({ n2: { ...ending(9, 900), certificateProblem: "it has expired; `murmur certs` renews it" } }),
      "warning",
      /^n2 could not load its new certificate, and keeps the old one \(it has expired/,
      "murmur config check",
    ],
    [
      verdict({ n2: { certificateProblem: "no key" }, n4: { certificateProblem: "no file" } }),
      "warning",
      /^n2 and n4 could not load their new certificates, and keep the old ones \(n2: no key\)/,
      "murmur config check",
    ],
    [verdict({ n2: ending(9, 900) }), "warning", /^The certificate of n2 expires on 2027-01-10/, "murmur certs"],
    [verdict({ n2: ending(-1, 900) }), "error", /^The certificate of n2 has expired on 2026-12-31/, "murmur certs"],
    [
      verdict({ n2: ending(9, 9) }),
      "warning",
      /^The certificate authority of n2 expires on 2027-01-10/,
      "murmur certs --new-ca",
    ],
    [verdict({ n3: { phase: "copy" } }), "warning", /^The layout is changing \(phase copy\)/, "murmur layout status"],
    [verdict({ n1: hints }), "warning", /^n2 is catching up, and 600 writes wait/, "murmur hints --wait"],
    [
      verdict({ n2: { version: "0.10.0" }, n3: { version: "0.10.0" } }),
      "warning",
      /0\.2\.0 on n1 and n4 beside 0\.10\.0/,
      "murmur ok-to-stop n1",
    ],
    [
      verdict({ n1: { differences: [{ node: "n2", field: "ttl", here: "1h", there: "2h" }] } }),
      "warning",
      /^n1 and n2 differ in the setting ttl/,
      "murmur config check",
    ],
    [
      verdict({ n4: { dataLoss: { nodes: ["n1", "n2"], partitions: 2, empty: 0 } } }),
      "error",
      /^Writes may be lost in 2 partitions/,
      "murmur accept-data-loss",
    ],
  ];
  for (const [found, level, sentence, command] of cases) {
    assert.match(found.sentence, sentence);
    assert.deepEqual([found.level, found.command], [level, command], found.sentence);
  }
});

test("a partition counts once, though it has owners in two layouts", () => {
  const nodes = IDS.map((node) => ({
    node,
    state: node === "n1" ? ("up" as const) : ("down" as const),
    rebuilding: 0,
  }));
  const { sentence } = verdictOf(
    [{ self: "n1", version: "0.3.0", clockMs: NOW_MS, nodes }],
    [...PLACEMENTS, ...PLACEMENTS],
  );
  assert.match(sentence, /QUORUM fails in 4 of 4 partitions/);
});

test("a replication that only dropped buckets had does not make QUORUM fail", () => {
  const nodes = IDS.map((node) => ({ node, state: node === "n2" ? ("down" as const) : ("up" as const) }));
  const single = { replication: 1, owners: IDS.map((id) => [id]) };
  const sentenceWith = (placement: typeof single & { unused?: boolean }) =>
    verdictOf([{ self: "n1", version: "0.3.0", clockMs: NOW_MS, nodes }], [...PLACEMENTS, placement]).sentence;
  assert.match(sentenceWith(single), /QUORUM fails in 1 of 4 partitions/);
  assert.match(sentenceWith({ ...single, unused: true }), /every key still answers at QUORUM/);
});

test("errors come before warnings, and each trouble is told once", () => {
  const { findings } = verdict({ n1: { ...hints, ...ending(9, 9), version: "0.1.0" }, n3: { disk: "full" } }, ["n2"]);
  assert.deepEqual(
    findings.map(({ kind, nodes }) => `${kind} ${nodes}`),
    ["disk n3", "down n2", "authority n1", "versions n1"],
  );
});

test("the growth of the archives on one volume is added up, before that volume is full", () => {
  const seeing = (...folders: string[]) => ({
    archive: { lagMs: 0, needsBackup: false, room: { freeBytes: 700, reserveBytes: 200, growthBytes: 450, folders } },
  });
  assert.equal(verdict({ n1: seeing("n1"), n2: seeing("n2") }).level, "ok");
  const shared = seeing("n1", "n2");
  assert.match(verdict({ n1: shared, n2: shared }).sentence, /n1 and n2 outgrows its volume: add about 500 /);
});

test("the reason of a failed copy is told also while the archive's folder hangs", () => {
  const { findings } = archived({
    failure: "its folder is slow or hung",
    ownBackups: { bytes: 0, problem: "given up" },
  });
  assert.match(findings.map(({ sentence }) => sentence).join(), /slow or hung.*given up/);
});

test("a node whose disk hangs is not said to catch up", () => {
  const { findings } = verdict({ n1: hints, n2: { slowDisk: { state: "hung", syncMs: 7000 } } });
  assert.deepEqual(
    findings.map(({ kind }) => kind),
    ["slow-disk"],
  );
});

test("a node whose links keep breaking is cut off, whether it is up or silent at this moment", () => {
  const expected = /^n2 counts as cut off from n1, n3 and n4, because their links keep breaking: .*MTU/;
  for (const state of ["up", "down"]) {
    const peer = { ...seeing({ state, flapping: true }), ...hints };
    for (const n2 of [{}, "silent"] as const) {
      const { findings, sentence } = verdict({ n1: peer, n2, n3: peer, n4: peer });
      assert.match(sentence, expected);
      assert.deepEqual(
        findings.map(({ level, kind, nodes }) => [level, kind, nodes]),
        [["error", "cut-off", ["n2"]]],
      );
    }
  }
});

test("a bucket whose own level fails is named, beside a node that is down or cut off", () => {
  const withLevel = (read: string | number) => ({
    buckets: [
      { bucket: "usual", consistency: { read: "QUORUM", write: "QUORUM" } },
      { bucket: "strict", consistency: { read, write: "ONE" } },
    ] as NodeReport["buckets"],
  });
  for (const level of ["ALL", "THREE", 3]) {
    const found = verdict({ n1: withLevel(level) }, ["n2"]);
    assert.ok(
      found.sentence.startsWith(`n2 is down, so some keys fail at the consistency level of strict (${level}):`),
    );
    assert.equal(found.level, "error");
  }
  for (const level of ["TWO", "LOCAL_QUORUM", "ONE"])
    assert.match(verdict({ n1: withLevel(level) }, ["n2"]).sentence, /every key still answers/);
  const misses = ["n2"];
  const cut = verdict({ n1: { ...withLevel("ALL"), misses }, n3: { misses }, n4: { misses } });
  assert.match(cut.sentence, /^n2 runs, but is cut off from n1, n3 and n4, so some keys .* strict \(ALL\)/);
});
