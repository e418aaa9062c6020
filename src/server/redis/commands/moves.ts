/**
 * Commands that carry a value or a member from one key to another: RENAME, RENAMENX, COPY and SMOVE.
 *
 * Their steps share variables. The first step sets them all, because the steps run again after a conflict.
 */
import type { Value } from "../../../core/crdt/redis/redis-value.js";
import { options } from "../arguments.js";
import { type Args, type CommandStep, type Commands, DECIDES, EDITS, type Plan, READS, REPLACES } from "../command.js";
import type { Draft } from "../draft.js";
import { OK, Refusal, type Reply, unsupported } from "../reply.js";

const NO_SUCH_KEY = new Refusal("ERR no such key");

/** Plans a copy, whose reply is 1 if it is made. With `isMove` the source must exist, and is deleted at the end. */
function planCopy(from: string, to: string, how: { readonly replaces: boolean; readonly isMove: boolean }): Plan {
  let value: Value | undefined;
  let isNew = false;
  let isCopied = false;
  const read = (draft: Draft): Reply => {
    ({ value, isNew } = draft);
    isCopied = false;
    return value === undefined && how.isMove ? NO_SUCH_KEY : 0;
  };
  const write: CommandStep["work"] = (draft) => {
    if (value === undefined || from === to || (!how.replaces && draft.value !== undefined)) return 0;
    draft.overwrite(value);
    draft.isNew = isNew;
    isCopied = true;
    return 1;
  };
  const remove: CommandStep["work"] = (draft) => (isCopied ? draft.edit({ kind: "delete" }) : 0);
  const steps: CommandStep[] = [
    { key: from, use: READS, work: read },
    { key: to, use: how.replaces ? EDITS : DECIDES, work: write },
    ...(how.isMove ? [{ key: from, use: REPLACES, work: remove }] : []),
  ];
  return { steps, isAtomic: true, join: ([, copied]) => copied as Reply };
}

function copy([from, to, ...rest]: Args): Plan {
  const given = options(rest, { REPLACE: 0, DB: 1 });
  if (given.DB !== undefined) throw unsupported("COPY with DB is not supported: a command works within one database");
  if (from === to) throw new Refusal("ERR source and destination objects are the same");
  return planCopy(from, to, { replaces: given.REPLACE !== undefined, isMove: false });
}

function moveMember([from, to, member]: Args): Plan {
  let source: Draft;
  let isMoved = false;
  const open = (draft: Draft): Reply => {
    source = draft;
    isMoved = false;
    return 0;
  };
  const add = (destination: Draft): Reply => {
    if (source.value === undefined) return 0;
    // A destination of another type is refused even if there is nothing to move.
    destination.entries("set");
    if (!source.entries("set").has(member)) return 0;
    if (from === to) return 1;
    isMoved = true;
    destination.edit({ kind: "put", type: "set", entries: [[member, ""]] });
    return 1;
  };
  const remove: CommandStep["work"] = (draft) =>
    isMoved ? draft.edit({ kind: "remove", type: "set", entries: [[member, undefined]] }) : 0;
  const steps: CommandStep[] = [
    { key: from, use: DECIDES, work: open },
    { key: to, use: DECIDES, work: add },
    { key: from, use: DECIDES, work: remove },
  ];
  return { steps, isAtomic: true, join: ([, moved]) => moved as Reply };
}

export const MOVES: Commands = {
  RENAME: {
    arity: 3,
    lane: "alone",
    plan: ([from, to]) => ({ ...planCopy(from, to, { replaces: true, isMove: true }), join: () => OK }),
  },
  RENAMENX: { arity: 3, lane: "alone", plan: ([from, to]) => planCopy(from, to, { replaces: false, isMove: true }) },
  COPY: { arity: -3, lane: "alone", plan: copy },
  SMOVE: { arity: 4, plan: moveMember },
};
