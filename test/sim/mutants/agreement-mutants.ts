/**
 * Defects of agreements. Most are mistakes that others have made. The walk over
 * interleavings (test/sim/walks/agreement-walk.ts) must kill those that name no test.
 */

import type { Mutant } from "./mutant.js";

const PROPOSAL = "core/agreement/proposer.js";
const JUDGE = "core/agreement/agreed-change.js";
const ACCEPTOR = "core/replica/agreement/acceptor.js";
const COORDINATOR = "core/agreement/agreement.js";
const RESTAMP = "core/agreement/restamp.js";
const GATHER = "core/agreement/round-batching.js";
const FLOOR = "core/replica/agreement/agreement-floor.js";
const PAGES = "core/agreement/id-pages.js";
const PAGE_INDEX = "core/agreement/page-index.js";
const JOIN = "core/agreement/agreement-join.js";

export const AGREEMENT_MUTANTS: readonly Mutant[] = [
  {
    name: "reads-do-not-settle",
    defect: "a read answers a state that may not be decided",
    walk: "agreement",
    killedBy: ["core/agreement/agreed-reads.test", "only one owner had accepted"],
    edits: [{ file: COORDINATOR, find: "if (isDecided)\n", replace: "if (true)\n" }],
  },
  {
    name: "too-few-decide",
    defect: "a state counts as decided though one owner less than a majority has accepted it",
    walk: "agreement",
    killedBy: ["core/agreement/agreed-reads.test", "only one owner had accepted"],
    edits: [{ file: PROPOSAL, find: "replicas >= majority", replace: "replicas >= majority - 1" }],
  },
  {
    name: "refusals-do-not-settle",
    defect: "a condition fails on a state that may not be decided",
    walk: "agreement",
    edits: [{ file: PROPOSAL, find: "if (isDecided && !this.isSent)", replace: "if (true)" }],
  },
  {
    name: "confirmed-is-a-new-version",
    defect: "a state that is only confirmed gets a new version",
    walk: "agreement",
    edits: [
      { file: JUDGE, find: "{ ...current, stamp: ballot }", replace: "{ ...current, stamp: ballot, version: ballot }" },
    ],
  },
  {
    name: "reads-of-rows-alone",
    defect: "a read does not ask what owners have accepted",
    walk: "agreement",
    edits: [
      {
        file: ACCEPTOR,
        find: "return onResponse(present);",
        replace: 'return onResponse({ ...OK, state: this.recordState(storageKey, "durable").state, isDecided: true });',
      },
    ],
  },
  {
    name: "retry-over-newer",
    defect: "a change that may have been made is made again over a newer one",
    walk: "agreement",
    edits: [
      { file: JUDGE, find: "const request = withKeptExpiry", replace: "let request = withKeptExpiry" },
      {
        file: JUDGE,
        find: "const ruling = ",
        replace:
          "if (compareStamps(cell.version, request.version) > 0) request = { ...request, version: moment.ballot };\n    const ruling = ",
      },
    ],
  },
  {
    name: "retry-says-refused",
    defect: "a second attempt says that the condition fails, though the first attempt may be made",
    walk: "agreement",
    killedBy: ["core/agreement/agreed-cells.test", "a second attempt that finds a later version"],
    edits: [
      { file: PROPOSAL, find: "if (isDecided && !this.isSent)", replace: "if (isDecided)" },
      { file: JUDGE, find: 'isSent && request.id === undefined && isReplaced ? "unknown" : ', replace: "" },
    ],
  },
  {
    name: "ordinary-writes-beside",
    defect: "some writes are merged into the rows without an agreement",
    walk: "agreement",
    edits: [
      {
        file: PROPOSAL,
        find: "begin(promised) {",
        replace:
          'begin(promised) {\n        const { op, condition, version } = this.waiting[0].request;\n        if (op?.kind === "delete" && condition.kind === "always") {\n            const state = { ...confirmed(undefined, version), version };\n            this.broadcastDecided(agreed.encode(state));\n            return this.finish(new Map(this.waiting.map((each) => [each, { status: "done", version, state }])));\n        }',
      },
    ],
  },
  {
    name: "undecided-in-rows",
    defect: "an accepted state is stored in the row, from where syncs move it to others",
    walk: "agreement",
    killedBy: ["core/replica/agreement/acceptor.test", "is told as undecided"],
    edits: [
      {
        file: ACCEPTOR,
        find: "this.commit([this.write(storageKey, { promised, state, accepted })], onDurable, onStored);",
        replace:
          "this.commit([this.write(storageKey, { promised, state, accepted }), { key: storageKey, value: encodeRecord(storageKey, state) }], onDurable, onStored);",
      },
    ],
  },
  {
    name: "pruned-promise-is-forgotten",
    defect: "a record is deleted while its promise still counts",
    walk: "agreement",
    killedBy: ["core/replica/agreement/acceptor.test", "a record is deleted below the floor"],
    edits: [{ file: ACCEPTOR, find: "if (promised.timeUs > this.floorUs) {", replace: "if (false) {" }],
  },
  {
    name: "new-disk-without-floor",
    defect: "an owner with a new disk takes part at once",
    walk: "agreement",
    killedBy: ["core/agreement/agreed.test", "takes part again after a minute"],
    edits: [{ file: JOIN, find: "isFirstStore: isFirstStore()", replace: "isFirstStore: true" }],
  },
  {
    name: "floor-is-not-told",
    defect: "the others do not refuse the ballots that an owner with a new disk may have promised",
    walk: "agreement",
    killedBy: ["core/replica/agreement/acceptor.test", "an owner with a new disk may have promised"],
    edits: [{ file: JOIN, find: "acceptor.raiseFloor(floorUs, ", replace: "acceptor.raiseFloor(0, " }],
  },
  {
    name: "rows-by-version",
    defect: "rows are ordered by the version of their content, and not by the ballot that decided them",
    walk: "agreement",
    edits: [
      {
        file: PROPOSAL,
        find: "this.broadcastDecided(state);",
        replace: "this.broadcastDecided(agreed.encode({ ...next, stamp: next.version }));",
      },
      {
        file: ACCEPTOR,
        find: "return compareStamps(stampOf(accepted), decided) <= 0 ?",
        replace:
          'const record_ = this.recordState(storageKey, "latest").accepted;\n            return compareStamps(accepted?.version ?? NO_STAMP, record_?.version ?? NO_STAMP) <= 0 ?',
      },
    ],
  },
  {
    name: "kept-promise-answers",
    defect: "a condition is refused from what the proposer remembers of the last change",
    walk: "agreement",
    killedBy: ["core/agreement/agreed-cells.test", "by the remembered state alone"],
    edits: [{ file: PROPOSAL, find: "this.readWithoutPromise(promised);", replace: "this.finish(responses);" }],
  },
  {
    name: "together-on-one-state",
    defect: "changes that are decided together are all made on the state before them",
    walk: "agreement",
    edits: [{ file: JUDGE, find: "? current : state, request", replace: "? current : current, request" }],
  },
  {
    name: "answers-of-a-lost-state",
    defect: "a second attempt gives the answers of the first, whose state another one has replaced",
    walk: "agreement",
    edits: [
      {
        file: PROPOSAL,
        find: "current !== undefined && compareStamps(sent.ballot, current.stamp) === 0",
        replace: "current !== undefined",
      },
    ],
  },
  {
    name: "accepts-below-promise",
    defect: "an owner accepts a state under a lower ballot than it has promised",
    walk: "agreement",
    edits: [{ file: ACCEPTOR, find: "if (compareStamps(ballot, limit) < 0)", replace: "if (false)" }],
  },
  {
    name: "slow-rounds-begin-again",
    defect: "a proposer gives up a round after a fixed time",
    walk: "agreement",
    killedBy: ["core/agreement/rounds.test", "a slow round is waited for"],
    edits: [{ file: PROPOSAL, find: "responseTimes.overdueAfterMs(awaited())", replace: "0" }],
  },
  {
    name: "old-write-is-restamped",
    defect: "a write gets a new version though its id may have expired",
    walk: "agreement",
    killedBy: ["core/agreement/restamp.test", "may be forgotten"],
    edits: [{ file: RESTAMP, find: "isYoung && ", replace: "" }],
  },
  {
    name: "displaced-write-is-restamped",
    defect: "a write gets a new version though later ids may have displaced its own",
    walk: "agreement",
    killedBy: ["core/agreement/restamp.test", "may be forgotten"],
    edits: [{ file: RESTAMP, find: " && known.count < limits.keptIdsMax", replace: "" }],
  },
  {
    name: "abandoned-write-is-restamped",
    defect: "a write gets a new version after its sender has given up",
    walk: "agreement",
    killedBy: ["core/agreement/restamp.test", "has given up"],
    edits: [{ file: RESTAMP, find: "ageMs >= timeoutMs", replace: "false" }],
  },
  {
    name: "restamp-keeps-actor",
    defect: "a new version may equal the next one of the coordinator",
    walk: "agreement",
    killedBy: ["core/agreement/restamp.test", "no node could make it"],
    edits: [{ file: RESTAMP, find: "new Reader(hash128(SEED, id.id)).u64()", replace: "version.actor" }],
  },
  {
    name: "restamped-is-not-sent",
    defect: "a write that was sent with a new version is reported as not made",
    walk: "agreement",
    killedBy: ["core/agreement/agreed-cells.test", "sent with a new version"],
    edits: [{ file: PROPOSAL, find: "return request.id !== undefined || ", replace: "return " }],
  },
  {
    name: "write-without-id-starves",
    defect: "an overtaken write without an id is overtaken again and again",
    walk: "agreement",
    killedBy: ["core/agreement/rounds.test", "does not starve"],
    edits: [{ file: COORDINATOR, find: " ?? idFromVersion(version)", replace: "" }],
  },
  {
    name: "gathered-into-next-step",
    defect: "a round leaves in a later step of the topology than that of its owners",
    walk: "agreement",
    killedBy: ["core/agreement/rounds.test", "while the topology changes"],
    edits: [{ file: GATHER, find: "topologyVersion !== ring.topologyVersion", replace: "false" }],
  },
  {
    name: "reply-without-bound",
    defect: "an owner puts any number of large states into one reply",
    walk: "agreement",
    killedBy: ["core/agreement/rounds.test", "do not share a reply"],
    edits: [{ file: ACCEPTOR, find: "256 * 1024", replace: "Infinity" }],
  },
  {
    name: "promise-above-stored-floor",
    defect: "a ballot is promised in memory before the floor above it is durable",
    walk: "agreement",
    killedBy: ["core/replica/agreement/acceptor.test", "needs a durable floor"],
    edits: [{ file: FLOOR, find: "ballot.timeUs > this.durableAheadUs", replace: "ballot.timeUs > this.aheadUs" }],
  },
  {
    name: "stored-floor-is-not-ahead",
    defect: "a restart forgets the promises in memory",
    walk: "agreement",
    killedBy: ["core/replica/agreement/acceptor.test", "in memory is kept"],
    edits: [{ file: FLOOR, find: "Math.max(this.timeUs, this.aheadUs)", replace: "this.timeUs" }],
  },
  {
    name: "damaged-floor-is-zero",
    defect: "a damaged floor forgets the promises in memory",
    walk: "agreement",
    killedBy: ["core/replica/agreement/acceptor.test", "in memory is kept"],
    edits: [{ file: ACCEPTOR, find: "this.floor.recover();", replace: "" }],
  },
  {
    name: "promise-in-memory-is-not-reported",
    defect: "a move does not learn of the promises in memory",
    walk: "agreement",
    killedBy: ["core/replica/agreement/acceptor.test", "in memory is kept"],
    edits: [{ file: ACCEPTOR, find: "this.notePromise(ballot);", replace: "" }],
  },
  {
    name: "accept-drops-later-promise",
    defect: "an accept that becomes durable removes a later promise",
    walk: "agreement",
    killedBy: ["core/replica/agreement/acceptor.test", "in memory outlasts"],
    edits: [{ file: FLOOR, find: "this.promiseFor(storageKey) === promise", replace: "true" }],
  },
  {
    name: "vote-is-told-early",
    defect: "a promise tells of an accepted state that is not durable",
    walk: "agreement",
    killedBy: ["core/replica/agreement/acceptor.test", "in memory outlasts"],
    edits: [{ file: ACCEPTOR, find: "if (present.isDecided)", replace: "if (true)" }],
  },
  {
    name: "page-of-a-minority",
    defect: "ids leave the state when one owner has their page",
    walk: "agreement",
    killedBy: ["core/agreement/id-pages.test", "until a majority"],
    edits: [{ file: PAGES, find: "areMajorities(acceptSets, holders)", replace: "true" }],
  },
  {
    name: "pages-are-not-read",
    defect: "a new proposer judges a request without the pages",
    walk: "agreement",
    killedBy: ["core/agreement/id-pages.test", "stays small"],
    edits: [
      { file: PROPOSAL, find: "return this.loadPages(current, () => this.onPromised(ballot, found));", replace: ";" },
    ],
  },
  {
    name: "promised-ballot-skips-pages",
    defect: "a proposer with a promised ballot judges a request without the pages",
    walk: "agreement",
    killedBy: ["core/agreement/id-pages.test", "has a promised ballot"],
    edits: [{ file: PROPOSAL, find: "this.lacksPagesOf(known)", replace: "false" }],
  },
  {
    name: "named-pages-are-not-read",
    defect: "the pages that only other pages name are not read",
    walk: "agreement",
    killedBy: ["core/agreement/id-pages.test", "stays small"],
    edits: [{ file: PAGE_INDEX, find: "namesIn(page.pages, nowMs)", replace: "[]" }],
  },
  {
    name: "pages-in-feeds",
    defect: "a feed reports pages as deleted cells",
    walk: "agreement",
    killedBy: ["core/agreement/id-pages.test", "in no feed"],
    edits: [{ file: "core/feed/journals.js", find: "isPageKey(storageKey)", replace: "false" }],
  },
  {
    name: "one-vote-for-all",
    defect: "any tombstone is collected after its first vote, as a page is",
    walk: "agreement",
    killedBy: ["core/agreement/id-pages.test", "within minutes"],
    edits: [{ file: "core/repair/collection/votes.js", find: "isPageKey(candidate.storageKey)", replace: "true" }],
  },
  {
    name: "living-pages-are-dropped",
    defect: "a new page removes pages that are still needed",
    walk: "agreement",
    killedBy: ["core/agreement/id-pages.test", "has a promised ballot"],
    edits: [
      {
        file: "core/replica/agreement/page-records.js",
        find: "passedMs - OVERDUE_MS",
        replace: "passedMs + OVERDUE_MS",
      },
    ],
  },
  {
    name: "pages-complete-for-good",
    defect: "pages that had expired by a wrong clock are not missed later",
    walk: "agreement",
    killedBy: ["core/agreement/page-memory.test", "set back"],
    edits: [{ file: PAGE_INDEX, find: "complete.atMs <= nowMs", replace: "true" }],
  },
  {
    name: "page-dies-before-its-names",
    defect: "a page expires before the pages that it names",
    walk: "agreement",
    killedBy: ["core/agreement/page-memory.test", "lives as long"],
    edits: [{ file: "core/agreement/page-cut.js", find: "names.map(neededUntilMs)", replace: "[]" }],
  },
];
