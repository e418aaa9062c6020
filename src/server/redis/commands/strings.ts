/**
 * Commands on strings, and on the integers in them.
 */
import type { Edit } from "../../../core/crdt/redis/redis-value.js";
import { SMALL_BYTES_MAX } from "../../edge/read-budget.js";
import { expiry, int64, integer, oneOf, options, pairs, TIME_UNITS, type TimeUnit, wrongCount } from "../arguments.js";
import {
  type Args,
  type CommandStep,
  type Commands,
  DECIDES,
  INCREMENTS,
  OVERWRITES,
  onEachKey,
  onKey,
  type Plan,
  READS,
  REPLACES,
  reading,
  type StepWork,
} from "../command.js";
import { checkLength, type DeferredReply, type Draft } from "../draft.js";
import { NOT_A_FLOAT, parseLongDouble, sumText } from "../long-double.js";
import { asRefusal, OK, Refusal } from "../reply.js";

type SetEdit = Extract<Edit, { kind: "set" }>;

const PLAIN = { expiresAtMs: undefined, keepsExpiry: false, returnsOld: false };
const SWAPS = { ...REPLACES, needsReadRole: true, withoutValue: "use SET without GET" };
const TIMES = { EX: 1, PX: 1, EXAT: 1, PXAT: 1 };

function set(draft: Draft, text: string, how: Omit<SetEdit, "kind" | "text"> = PLAIN): DeferredReply {
  const { expiresAtMs, keepsExpiry, returnsOld } = how;
  return draft.edit({ kind: "set", text, expiresAtMs, keepsExpiry, returnsOld }, returnsOld ? orNull : ok);
}

const ok = () => OK;
const orNull = (text: string | undefined) => text ?? null;

function planSet([key, text, ...rest]: Args): Plan {
  const given = options(rest, { ...TIMES, KEEPTTL: 0, GET: 0, NX: 0, XX: 0, IFEQ: 1, IFNE: 1 });
  const condition = oneOf(given, "NX", "XX", "IFEQ", "IFNE");
  const unit = oneOf(given, ...TIME_UNITS, "KEEPTTL");
  const atMs = unit === undefined || unit === "KEEPTTL" ? undefined : expiry("SET", unit, given[unit]?.[0] as string);
  const keepsExpiry = unit === "KEEPTTL";
  const returnsOld = given.GET !== undefined;
  const write: StepWork = (draft) => set(draft, text, { expiresAtMs: atMs?.(draft.nowMs), keepsExpiry, returnsOld });
  if (condition === undefined) {
    const use = returnsOld ? SWAPS : keepsExpiry ? REPLACES : OVERWRITES;
    return { steps: [{ key, use, work: write }] };
  }
  const work: StepWork = (draft) => {
    if (holds(draft, condition, given[condition]?.[0])) return write(draft);
    return returnsOld ? orNull(draft.string()) : null;
  };
  return { steps: [{ key, use: DECIDES, work }], name: `SET ${condition}` };
}

function holds(draft: Draft, condition: "NX" | "XX" | "IFEQ" | "IFNE", text?: string): boolean {
  if (condition === "NX" || condition === "XX") return (draft.value === undefined) === (condition === "NX");
  return (draft.string() === text) === (condition === "IFEQ");
}

const setWithExpiry = (unit: TimeUnit) =>
  onKey(4, OVERWRITES, ([time, text], name) => {
    const atMs = expiry(name, unit, time);
    return (draft) => set(draft, text, { ...PLAIN, expiresAtMs: atMs(draft.nowMs) });
  });

function planGetAndExpire([key, ...rest]: Args): Plan {
  const given = options(rest, { ...TIMES, PERSIST: 0 });
  const unit = oneOf(given, ...TIME_UNITS, "PERSIST");
  const keepsExpiry = unit === undefined;
  const work: StepWork = (draft) => {
    try {
      const atMs =
        keepsExpiry || unit === "PERSIST" ? undefined : expiry("GETEX", unit, given[unit]?.[0] as string)(draft.nowMs);
      return draft.lookAndEdit({ kind: "get-expire", atMs, keepsExpiry }, orNull);
    } catch (thrown) {
      // Redis looks at the key before it checks the time.
      return draft.string() === undefined ? null : asRefusal(thrown);
    }
  };
  return { steps: [{ key, use: { ...READS, writes: true }, work }] };
}

function planDeleteIf([key, ...rest]: readonly string[]): Plan {
  const given = options(rest, { IFEQ: 1, IFNE: 1 });
  const condition = oneOf(given, "IFEQ", "IFNE");
  const work: StepWork = (draft) =>
    condition === undefined || holds(draft, condition, given[condition]?.[0]) ? draft.edit({ kind: "delete" }) : 0;
  return { steps: [{ key: key as string, use: condition === undefined ? REPLACES : DECIDES, work }] };
}

/** Plans MSETNX: one step for each key looks whether it exists, and then one for each key writes it. */
function planSetAllIfAbsent(args: Args, name: string): Plan {
  const given = pairs(args, wrongCount(name));
  let maySet = true;
  const looks = given.map(([key, text], index): CommandStep => {
    const work: StepWork = (draft) => {
      const wereAbsent = index === 0 || maySet;
      maySet = wereAbsent && draft.value === undefined && text.length <= draft.valueBytesMax;
      checkLength(text.length, draft.valueBytesMax);
      return 0;
    };
    return { key, use: DECIDES, work };
  });
  const writes = given.map(
    ([key, text]): CommandStep => ({ key, use: DECIDES, work: (draft) => (maySet ? set(draft, text) : 0) }),
  );
  return { steps: [...looks, ...writes], isAtomic: true, join: () => Number(maySet) };
}

/** Replaces the string, keeps its expiry, and replies with the new length. */
function rewrite(draft: Draft, text: string): DeferredReply {
  set(draft, text, { ...PLAIN, keepsExpiry: true });
  return text.length;
}

function planSetRange([key, offsetText, part]: Args): Plan {
  const offset = integer(offsetText);
  if (offset < 0) throw new Refusal("ERR offset is out of range");
  const work: StepWork = (draft) => {
    const text = draft.string() ?? "";
    if (part === "") return text.length;
    checkLength(offset + part.length, draft.valueBytesMax);
    return rewrite(draft, text.slice(0, offset).padEnd(offset, "\0") + part + text.slice(offset + part.length));
  };
  return { steps: [{ key, use: DECIDES, work, madeBytes: offset > SMALL_BYTES_MAX ? offset : undefined }] };
}

const getRange = onKey(4, READS, (args) => {
  const first = integer(args[0]);
  const last = integer(args[1]);
  return (draft) => {
    const text = draft.string() ?? "";
    const index = (given: number) => Math.max(0, given < 0 ? text.length + given : given);
    return last < 0 && first < 0 && first > last ? "" : text.slice(index(first), index(last) + 1);
  };
});

function add(by: string): StepWork {
  return (draft) => draft.edit({ kind: "add", type: "string", name: "", by }, (sum) => BigInt(sum as string));
}

function addFloat([byText]: Args): StepWork {
  const by = parseLongDouble(byText);
  return (draft) => {
    const present = parseLongDouble(draft.string() ?? "0");
    if (present === undefined || by === undefined) throw NOT_A_FLOAT;
    const sum = sumText(present, by);
    rewrite(draft, sum);
    return sum;
  };
}

function negated(text: string): string {
  if (BigInt(int64(text)) === -(2n ** 63n)) throw new Refusal("ERR decrement would overflow");
  return String(-BigInt(text));
}

export const STRING_COMMANDS: Commands = {
  GET: reading(2, (draft) => orNull(draft.string())),
  STRLEN: reading(2, (draft) => draft.string()?.length ?? 0),
  GETRANGE: getRange,
  SUBSTR: getRange,
  MGET: onEachKey(
    READS,
    (draft) => (draft.value?.type === "string" ? orNull(draft.string()) : null),
    (texts) => texts,
  ),
  SET: { arity: -3, plan: planSet },
  SETEX: setWithExpiry("EX"),
  PSETEX: setWithExpiry("PX"),
  GETSET: { arity: 3, plan: ([key, text]) => planSet([key, text, "GET"]) },
  GETEX: { arity: -2, plan: planGetAndExpire },
  MSET: {
    arity: -3,
    plan: (args, name) => ({
      steps: pairs(args, wrongCount(name)).map(([key, text]) => ({
        key,
        use: OVERWRITES,
        bytes: text.length,
        work: (draft) => set(draft, text),
      })),
      join: ok,
    }),
  },
  MSETNX: { arity: -3, plan: planSetAllIfAbsent },
  INCR: onKey(2, INCREMENTS, () => add("1")),
  DECR: onKey(2, INCREMENTS, () => add("-1")),
  INCRBY: onKey(3, INCREMENTS, ([by]) => add(int64(by))),
  DECRBY: onKey(3, INCREMENTS, ([by]) => add(negated(by))),
  // A sum of fractions depends on their order, so replicas could not merge it.
  INCRBYFLOAT: onKey(3, DECIDES, addFloat),
  SETNX: onKey(3, DECIDES, ([text]) => (draft) => {
    if (draft.value !== undefined) return 0;
    set(draft, text);
    return 1;
  }),
  GETDEL: onKey(2, DECIDES, () => (draft) => {
    const text = orNull(draft.string());
    return draft.edit({ kind: "delete" }, () => text);
  }),
  DELEX: { arity: -2, plan: planDeleteIf },
  DELIFEQ: { arity: 3, plan: ([key, text]) => planDeleteIf([key, "IFEQ", text]) },
  APPEND: onKey(
    3,
    DECIDES,
    ([more]) =>
      (draft) =>
        rewrite(draft, (draft.string() ?? "") + more),
  ),
  SETRANGE: { arity: 4, plan: planSetRange },
};
