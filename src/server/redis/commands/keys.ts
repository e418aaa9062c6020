/**
 * Commands on keys of any type: their existence and their expiry.
 */
import { expiry, type TimeUnit } from "../arguments.js";
import { type Args, type Commands, onEachKey, onKey, READS, REPLACES, reading, type StepWork } from "../command.js";
import { Refusal, type Reply, status } from "../reply.js";

const sum = (counts: readonly Reply[]) => (counts as readonly number[]).reduce((all, count) => all + count, 0);

const remove = onEachKey(REPLACES, (draft) => draft.edit({ kind: "delete" }), sum);
const exists = onEachKey(READS, (draft) => (draft.value === undefined ? 0 : 1), sum);

function whenOf(words: readonly string[]) {
  const unknown = words.find((word) => !/^(NX|XX|GT|LT)$/i.test(word));
  if (unknown !== undefined) throw new Refusal(`ERR Unsupported option ${unknown.slice(0, 128)}`);
  const given = new Set(words.map((word) => word.toUpperCase()));
  const clash = (names: string) => new Refusal(`ERR ${names} options at the same time are not compatible`);
  if (given.has("NX") && given.size > 1) throw clash("NX and XX, GT or LT");
  if (given.has("GT") && given.has("LT")) throw clash("GT and LT");
  if (given.has("GT")) return "later";
  if (given.has("LT")) return given.has("XX") ? "earlier" : "none-or-earlier";
  return given.has("NX") ? "none" : given.has("XX") ? "some" : "always";
}

const expire = (unit: TimeUnit) =>
  onKey(-3, REPLACES, ([time, ...rest]: Args, name): StepWork => {
    const when = whenOf(rest);
    const atMs = expiry(name, unit, time, Number.NEGATIVE_INFINITY);
    return (draft) => draft.edit({ kind: "expire", atMs: atMs(draft.nowMs), when });
  });

const expiryIn = (unit: TimeUnit) =>
  reading(2, ({ value, nowMs }) => {
    if (value?.expiresAtMs === undefined) return value === undefined ? -2 : -1;
    const timeMs = value.expiresAtMs - (unit.endsWith("AT") ? 0 : nowMs);
    return unit.startsWith("E") ? Math.round(timeMs / 1000) : timeMs;
  });

export const KEY_COMMANDS: Commands = {
  DEL: remove,
  UNLINK: remove,
  EXISTS: exists,
  TOUCH: exists,
  TYPE: reading(2, ({ value }) => status(value?.type ?? "none")),
  EXPIRE: expire("EX"),
  PEXPIRE: expire("PX"),
  EXPIREAT: expire("EXAT"),
  PEXPIREAT: expire("PXAT"),
  PERSIST: onKey(2, REPLACES, () => (draft) => draft.edit({ kind: "expire", atMs: undefined, when: "some" })),
  TTL: expiryIn("EX"),
  PTTL: expiryIn("PX"),
  EXPIRETIME: expiryIn("EXAT"),
  PEXPIRETIME: expiryIn("PXAT"),
};
