/**
 * The clients of a torture run that use an agreed bucket: reads, creations, compare-and-sets, puts and deletes, half of them
 * through `MurmurClient`, half by plain HTTP to one node.
 *
 * The history of each key must be linearizable (linearizability.ts). Such histories have to be short, so a key that has had
 * its share of operations is replaced by a new one. Most operations go to a few keys, so that they are concurrent. The other
 * keys live long, so that disks are lost and nodes are away meanwhile.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Context, EMPTY_CONTEXT, highestTimeUs } from "../../../src/core/crdt/causal-context.js";
import type { View } from "../../../src/core/crdt/lattice.js";
import { below, fraction, happens, pick, type Random } from "../../../src/util/seeded-random.js";
import { clientDoor } from "./client-door.js";
import { AGREED_BUCKET, type TorturedCluster } from "./cluster.js";
import { type Answer, type Door, plainDoor, UNMET, type Wish } from "./doors.js";
import { ABSENT, type Effect, judgeHistory, type Operation } from "./linearizability.js";
import type { Reading } from "./sweep.js";

export interface AgreedTally {
  acknowledged: number;
  /** Writes whose condition did not hold. */
  unmet: number;
  unknown: number;
  refused: number;
  /** Keys with a linearizable history. */
  histories: number;
  /** Keys with a history that was too hard to check. */
  undecided: number;
}

interface Noted extends Operation {
  readonly name: string;
  /** The time of the version that was answered, in microseconds; 0: none was. It rises with each change of a key. */
  readonly versionUs: number;
}

interface AgreedKey {
  readonly name: string;
  readonly history: Noted[];
  /** A value and its version, as a client has got them last. */
  last: { readonly value: string; readonly context: Context } | undefined;
  /** Requests that are not answered yet. */
  open: number;
  /** A new key has taken its place. */
  isFull: boolean;
}

interface Request {
  readonly name: string;
  readonly wish: Wish;
  /** If it is made. */
  readonly effect: Effect;
}

const KEYS = 50;
/** Raises the share of the first keys: a quarter of all operations is for the first one. */
const SKEW = 3;
const OPERATIONS_PER_KEY = 50;
const TIMEOUT_MS = 1000;
const GAP_MS_MAX = 50;
/** How often a write with an idempotency key is sent while its outcome is unknown. */
const TRIES_MAX = 4;

export class AgreedLoad {
  readonly tally: AgreedTally = { acknowledged: 0, unmet: 0, unknown: 0, refused: 0, histories: 0, undecided: 0 };
  private readonly keys: AgreedKey[];
  private keysMade = 0;
  private number = 0;
  private isOver = false;
  private readonly doors: Door[] = [];
  private readonly working: Promise<void>[] = [];

  constructor(private readonly cluster: TorturedCluster) {
    this.keys = Array.from({ length: KEYS }, () => this.newKey());
  }

  /** Starts this many clients of each kind (doors.ts). */
  begin(random: (label: string) => Random, clients: number): void {
    const { cluster } = this;
    const plain = cluster.ids.map((id) => plainDoor(id, cluster.member(id).url));
    const shipped = clientDoor(cluster.ids.map((id) => cluster.member(id).url));
    this.doors.push(...plain, shipped);
    for (let client = 0; client < 2 * clients; client++) {
      this.working.push(this.work(random(`agreed ${client}`), client < clients ? plain : [shipped]));
    }
  }

  /** Ends the load. Resolves when the last request is answered. */
  async end(): Promise<void> {
    this.isOver = true;
    await Promise.all(this.working);
    await Promise.all(this.doors.map((door) => door.close()));
  }

  /** Reads of the present keys at ALL, for sweep.ts. All owners answer only if each remembers its promises. */
  readings(): Reading[] {
    return this.keys.map((key) => ({
      bucket: AGREED_BUCKET,
      key: key.name,
      begin: (name) => {
        const begin = performance.now();
        return (view) => this.note(key, { name, begin, effect: { had: textIn(view) }, view });
      },
    }));
  }

  /** Checks the present keys, after the last reads. */
  finish(): void {
    for (const key of this.keys) this.check(key);
  }

  private newKey(): AgreedKey {
    return { name: `agreed-${++this.keysMade}`, history: [], last: undefined, open: 0, isFull: false };
  }

  private async work(random: Random, doors: readonly Door[]): Promise<void> {
    const { cluster } = this;
    while (!this.isOver && cluster.violations.length === 0) {
      const open = doors.filter(({ node }) => node === undefined || cluster.member(node).isRunning);
      if (open.length > 0) await this.once(random, open);
      await sleep(fraction(random) * GAP_MS_MAX);
    }
  }

  private async once(random: Random, doors: readonly Door[]): Promise<void> {
    const slot = Math.floor(KEYS * fraction(random) ** SKEW);
    const key = this.keys[slot] as AgreedKey;
    const request = this.draw(random, key);
    const begin = performance.now();
    key.open++;
    const answers = await askUntilKnown(random, doors, request.wish);
    key.open--;
    const name = `${request.name} at ${answers.map(({ text }) => text).join(", ")}`;
    this.onResponse(key, { ...request, name }, begin, outcomeOf(answers));
    key.history.push(...lateCreationOf(request, answers));
    if (!key.isFull && key.history.length >= OPERATIONS_PER_KEY) {
      key.isFull = true;
      this.keys[slot] = this.newKey();
    }
    if (key.isFull && key.open === 0) this.check(key);
  }

  private draw(random: Random, { name: key, last }: AgreedKey): Request {
    const number = ++this.number;
    const value = `v${number}`;
    const common = { bucket: AGREED_BUCKET, key, level: "QUORUM", context: EMPTY_CONTEXT, timeoutMs: TIMEOUT_MS };
    const idKey = happens(random, 0.5) ? { idKey: `agreed-change-${number}` } : {};
    const put = { ...common, ...idKey, kind: "put", value } as const;
    const named = (what: string, wish: Wish, effect: Effect) => ({ name: `${number} ${what}`, wish, effect });
    const kind = below(random, 100);
    if (kind < 40) return named("read", { ...common, kind: "read" }, {});
    if (kind < 50) return named("delete", { ...common, ...idKey, kind: "delete" }, { sets: ABSENT });
    if (kind < 60) return named("put", put, { sets: value });
    if (kind < 75 || last === undefined)
      return named("create", { ...put, condition: "absent" }, { had: ABSENT, sets: value });
    return named("compare-and-set", { ...put, condition: last.context }, { had: last.value, sets: value });
  }

  private onResponse(key: AgreedKey, { name, wish, effect }: Request, begin: number, answer: Answer): void {
    const { tally, cluster } = this;
    if (answer.kind === "wrong") {
      cluster.violations.push(`${name} of ${key.name}: answered ${answer.code}`);
    } else if (answer.kind === "ok") {
      tally.acknowledged++;
      const { view } = answer;
      this.note(key, { name, begin, effect: wish.kind === "read" ? { had: textIn(view) } : effect, view });
      const value = wish.kind === "read" ? textIn(view) : effect.sets;
      key.last = value === undefined || value === ABSENT ? undefined : { value, context: view.context };
    } else if (isUnmet(answer)) {
      tally.unmet++;
      this.note(key, { name, begin, effect: { hadNot: effect.had } });
    } else if (answer.kind === "unknown" && wish.kind !== "read") {
      tally.unknown++;
      key.history.push({ name, begin, end: Number.POSITIVE_INFINITY, versionUs: 0, ...effect });
    } else tally.refused++;
  }

  private note(
    key: AgreedKey,
    { name, begin, effect, view }: { name: string; begin: number; effect: Effect; view?: View },
  ): void {
    const versionUs = view === undefined ? 0 : highestTimeUs(view.context);
    key.history.push({ name, begin, end: performance.now(), versionUs, ...effect });
  }

  private check({ name, history }: AgreedKey): void {
    const verdict = judgeHistory(history);
    const fault = verdict === "wrong" ? "the history is not linearizable" : versionFault(history);
    if (verdict === "undecided") this.tally.undecided++;
    else this.tally.histories++;
    if (fault === undefined) return;
    const file = join(this.cluster.folder, `${name}.txt`);
    writeFileSync(file, textOf(history));
    this.cluster.violations.push(`${name}: ${fault}; see ${file}`);
  }
}

interface Answered {
  readonly answer: Answer;
  /** The node, and what it answered. */
  readonly text: string;
  readonly begin: number;
}

/**
 * Sends a write with an idempotency key again while its outcome is unknown. It must count once. `MurmurClient` does that by
 * itself, with a key of its own.
 */
async function askUntilKnown(random: Random, doors: readonly Door[], wish: Wish): Promise<Answered[]> {
  const answers: Answered[] = [];
  for (;;) {
    const door = pick(random, doors);
    const begin = performance.now();
    const answer = await door.ask(wish);
    answers.push({ answer, begin, text: `${door.node ?? "client"}: ${answer.kind === "ok" ? "ok" : answer.code}` });
    const canRepeat = wish.idKey !== undefined && door.node !== undefined && answers.length < TRIES_MAX;
    if (!canRepeat || outcomeOf(answers).kind !== "unknown") return answers;
  }
}

/** After an unknown outcome, only an answer about the change itself counts. A refusal says nothing about earlier tries. */
function outcomeOf(answers: readonly Answered[]): Answer {
  const isFinal = ({ answer }: Answered) => answer.kind === "ok" || answer.kind === "wrong" || isUnmet(answer);
  return (answers.find(isFinal) ?? (answers[0] as Answered)).answer;
}

/**
 * The refusal of a repeated creation does not cancel an attempt that is still on its way, which succeeds if the key is
 * deleted first (docs/agreement.md). That attempt cannot have been made before the refused one, which would have found its id.
 */
function lateCreationOf({ name, wish, effect }: Request, answers: readonly Answered[]): Noted[] {
  const { answer, begin } = answers.at(-1) as Answered;
  if (wish.condition !== "absent" || answers.length === 1 || !isUnmet(answer)) return [];
  return [{ name: `${name}, its unanswered attempt`, begin, end: Number.POSITIVE_INFINITY, versionUs: 0, ...effect }];
}

function isUnmet(answer: Answer): boolean {
  return answer.kind === "refused" && answer.code === UNMET;
}

function textIn({ contents }: View): string {
  const [content] = contents;
  return content === undefined ? ABSENT : Buffer.from(content.value).toString();
}

/** The versions of a key never fall, and each change has a new one. */
function versionFault(history: readonly Noted[]): string | undefined {
  for (const later of history) {
    if (later.versionUs === 0) continue;
    const isPut = later.sets !== undefined && later.sets !== ABSENT;
    const before = history.find(
      ({ end, versionUs }) => end < later.begin && (isPut ? versionUs >= later.versionUs : versionUs > later.versionUs),
    );
    if (before !== undefined)
      return `operation ${later.name} has a lower version than ${before.name}, which came before`;
  }
  return undefined;
}

function textOf(history: readonly Noted[]): string {
  const lines = history
    .toSorted((a, b) => a.begin - b.begin)
    .map(({ begin, end, name, versionUs, had, hadNot, sets }) => {
      const effect = JSON.stringify({ had, hadNot, sets });
      return `${begin.toFixed(1)} to ${end.toFixed(1)}  ${name}  ${effect}  version ${versionUs}`;
    });
  return `${lines.join("\n")}\n`;
}
