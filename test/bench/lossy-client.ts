/** The calls of a client that the soak makes, on a store in memory that silently loses every seventh thing of one kind. */
import { once } from "node:events";
import type { MurmurClient } from "../../src/client/client.js";

export type Loss = "put" | "delete" | "transaction" | "index entry" | "change" | "idempotency key";

interface Cell {
  readonly key: string;
  readonly sort: string;
  readonly value: unknown;
}

export function lossyClient(loss: Loss | undefined): MurmurClient {
  const cells = new Map<string, Cell>();
  const changes: object[] = [];
  let count = 0;
  const isLost = (kind: Loss) => kind === loss && ++count % 7 === 0;
  const read = (key: string) => ({ value: cells.get(key)?.value });
  const write = async (key: string, value?: unknown, { sort = "" } = {}) => {
    const kind = value === undefined ? "delete" : "put";
    if (isLost(kind)) return;
    if (kind === "delete") cells.delete(key + sort);
    else cells.set(key + sort, { key, sort, value });
    if (!isLost("change")) changes.push({ kind, key, value, lagMs: 0 });
  };
  const answers = new Map<string, { context: string }>();
  let puts = 0;
  const put = async (key: string, value: unknown, { sort = "", idempotencyKey = "" } = {}) => {
    const first = answers.get(idempotencyKey);
    if (first !== undefined) return first;
    const answer = { context: String(++puts) };
    if (idempotencyKey !== "" && !isLost("idempotency key")) answers.set(idempotencyKey, answer);
    await write(key, value, { sort });
    return answer;
  };
  const eachCell = (key: string, { from = "", to = "" }) =>
    [...cells.values()].filter((cell) => cell.key === key && from <= cell.sort && cell.sort < to);
  const each = ({ equal }: { equal: number[] }) =>
    [...cells.values()].filter(({ value }) => (value as { team: number }).team === equal[0] && !isLost("index entry"));
  const bucket = {
    get: read,
    count: read,
    put,
    create: write,
    delete: write,
    add: (key: string, by: number) => write(key, Number(read(key).value ?? 0) + by),
    eachCell,
    clearCells: (key: string, range: object) =>
      Promise.all(eachCell(key, range).map((cell) => write(key, undefined, cell))),
    index: () => ({ each }),
    /** The feed delivers all changes when its reader is closed, so that no test waits for it. */
    async *changes({ signal }: { signal: AbortSignal }) {
      await once(signal, "abort");
      yield* changes;
    },
  };
  const tx = {
    getMany: (_: string, keys: string[]) => keys.map(read),
    put: (_: string, key: string, value: unknown) => write(key, value),
  };
  const transaction = async (work: (given: object) => Promise<void>) => (isLost("transaction") ? undefined : work(tx));
  return { bucket: () => bucket, transaction } as unknown as MurmurClient;
}
