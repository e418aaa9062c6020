/**
 * The requests of one call that manages buckets or indexes. A change is never repeated after an unknown outcome: a late
 * second drop would take the keys that were written since the first.
 */
import { nearestName } from "../../util/text.js";
import { countdown, learnNow, parsedAnswer } from "../cluster-call.js";
import type { HttpAnswer, HttpRequest } from "../connection/messages.js";
import { badRequest, promised } from "../errors.js";
import { shown } from "../json.js";
import { queryOf } from "../listing.js";
import { begin, type Call } from "../operation.js";
import type { AttemptFailure } from "../retry.js";
import type { ClientParts } from "../shared.js";
import { pause } from "../waiting.js";
import type { AdminOptions } from "./types.js";

export type Query = Parameters<typeof queryOf>[0];

const TIMEOUT_MS = 60_000;

/** Throws unless `given` is an object with only these names. */
export function checkNames(place: string, given: unknown, names: readonly string[]): void {
  const all = names.join(", ");
  if (typeof given !== "object" || given === null || Array.isArray(given)) {
    throw badRequest(`${place} takes an object with ${all}, not ${shown(given)}`);
  }
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined || names.includes(name)) continue;
    const nearest = nearestName(name, names);
    const remedy = nearest === undefined ? `it takes ${all}` : `did you mean ${nearest}?`;
    throw badRequest(`${place}: unknown option ${JSON.stringify(name)}; ${remedy}`);
  }
}

export function checkFlag(place: string, value: unknown): void {
  if (value !== undefined && typeof value !== "boolean")
    throw badRequest(`${place} takes true or false, not ${shown(value)}`);
}

export class AdminCall {
  readonly leftMs: () => number;

  /** `names` are the options that the call takes beside those of all such calls. */
  constructor(
    private readonly parts: ClientParts,
    readonly name: string,
    private readonly options: AdminOptions,
    names: readonly string[] = [],
  ) {
    checkNames(name, options, [...names, "timeoutMs", "signal"]);
    this.leftMs = countdown(parts, options.timeoutMs ?? Math.max(TIMEOUT_MS, parts.timeoutMs));
  }

  /** Resolves to the first answer that has the field `expected`. */
  ask<Answer>(method: HttpRequest["method"], path: string, expected: keyof Answer, query: Query = {}): Promise<Answer> {
    const isWrite = method !== "GET";
    const target = [path, queryOf(query)].filter(Boolean).join("?");
    const request: Call["request"] = () => ({
      method,
      path: target,
      headers: isWrite ? ["Content-Length", "0"] : [],
      body: undefined,
    });
    return promised((resolve, onFailed) => {
      const take: Call["take"] = (answer, from) => {
        if (answer.status !== 200) return this.refusalOfOldNode(answer, from.url) ?? false;
        const json = parsedAnswer(answer.body);
        if (json === undefined || !(expected in json)) return false;
        resolve(json as Answer);
        return true;
      };
      const what = {
        kind: "bulk",
        isWrite,
        owners: [],
        mayHedge: false,
        isIdempotent: false,
        clock: undefined,
      } as const;
      begin(
        this.parts,
        { ...what, request, take, onFailed },
        { timeoutMs: this.leftMs(), signal: this.options.signal },
      );
    });
  }

  pause(delayMs: number): Promise<void> {
    return pause(this.parts.world, delayMs, this.options.signal);
  }

  /** Learns the buckets anew, because the client's next write depends on their types. A failure does not undo the change. */
  async learn(): Promise<void> {
    const { parts, options } = this;
    const timeoutMs = Math.min(this.leftMs(), parts.timeoutMs);
    await learnNow(parts, { timeoutMs, signal: options.signal }).catch(() => parts.learner.refreshSoon());
  }

  /** During a rolling upgrade another node may have the route already. */
  private refusalOfOldNode({ status, body }: HttpAnswer, node: string): AttemptFailure | undefined {
    const { detail: said } = (parsedAnswer(body) ?? {}) as { detail?: unknown };
    if (status !== 405 && !/^no such path|takes no parameter but/.test(String(said))) return undefined;
    const detail = `${node} runs a release that cannot do this ${this.name}: upgrade all nodes`;
    return { code: "unavailable", detail, mayHaveApplied: false, retryAfterMs: undefined, node };
  }
}
