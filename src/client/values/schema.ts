/**
 * Buckets that validate each value with a Standard Schema before they send it.
 */

import { isSpreadOf } from "../../util/spread.js";
import { ClientBucket } from "../buckets/bucket.js";
import { snapshotOfOptions, warnOnce } from "../checks/option-checks.js";
import { FunctionScope } from "../conditional/function-scope.js";
import { BadRequestError, badRequest } from "../errors.js";
import type { ClientDeps } from "../shared.js";
import { unlessAborted } from "../time/waiting.js";
import type {
  Abort,
  CompareOptions,
  CompareResult,
  CreateOptions,
  PutOptions,
  Schema,
  SchemaIssue,
  SchemaOptions,
  SchemaResult,
  UpdateOptions,
  WriteResult,
} from "../types/options.js";
import { instanceIn, shown, stepTo } from "./json.js";
import { type Conflict, comparableOf, type Doubt, StoredParts } from "./stored-parts.js";

/** A long list may have an issue for each element. The message names the first ones, and the error's `cause` has all. */
const NAMED_ISSUES_MAX = 5;

export const EDITS_REFUSAL =
  "a schema cannot validate the changes of counters, sets and maps: call db.bucket without one";

export class SchemaBucket extends ClientBucket {
  constructor(
    shared: ClientDeps,
    name: string,
    private readonly schema: Schema,
  ) {
    super(shared, name, 0);
    const standard = schema?.["~standard"];
    if (standard?.version !== 1 || typeof standard.validate !== "function") {
      throw badRequest(
        "bucket: schema takes a Standard Schema of version 1, such as z.object({ … }) of zod or v.object({ … }) of valibot",
      );
    }
  }

  /**
   * Calls `use` with the schema's output for a value, or throws a BadRequestError. That happens at once unless the schema
   * is asynchronous, so the caller of a write may change its object as soon as the call has returned. `formers` has what
   * the function of an update or a transaction has read of the key (stored-parts.ts).
   */
  withValid<Result>(
    key: string,
    value: unknown,
    use: (valid: unknown) => Result,
    signal?: Abort,
    formers: readonly string[] = [],
  ): Result | Promise<Result> {
    const storedParts = formers.length === 0 ? undefined : new StoredParts(value, formers, this.shared.useBigInt);
    const goOn = (result: SchemaResult<unknown>): Result | Promise<Result> => {
      if (result.issues) throw schemaError(this.name, key, result.issues);
      const instance = instanceIn(result.value);
      if (instance !== undefined) {
        const remedy = `: value${instance}. Reads return plain JSON despite their type, and update passes that to the schema; let the schema output JSON, as z.iso.datetime() does`;
        warnOnce(`the schema of ${this.name} has an output that JSON cannot keep`, () => remedy);
      }
      const kept = storedParts?.keptIn(result.value) ?? { value: result.value };
      if ("place" in kept) throw conflictError(this.name, key, kept);
      const { doubt } = kept;
      if (doubt === undefined) return use(kept.value);

      const settle = (output: unknown): Result => {
        const conflict = doubt.conflictIn(output);
        if (conflict !== undefined) throw conflictError(this.name, key, conflict);
        return use(kept.value);
      };
      const probed = this.probe(doubt);
      if (!(probed instanceof Promise)) return settle(probed);
      return FunctionScope.noteRequest(unlessAborted(signal, probed).then(settle));
    };
    const result = this.schema["~standard"].validate(value);
    if (!("then" in result)) return goOn(result);
    return FunctionScope.noteRequest(unlessAborted(signal, Promise.resolve(result)).then(goOn));
  }

  /** The schema's output for the probe, or a promise of it. A schema that needs the missing fields has none. */
  private probe({ probe }: Doubt): unknown {
    const outputOf = (result: SchemaResult<unknown>) => (result.issues ? undefined : result.value);
    try {
      const result = this.schema["~standard"].validate(probe);
      return "then" in result ? Promise.resolve(result).then(outputOf, () => undefined) : outputOf(result);
    } catch {
      return undefined;
    }
  }

  override async put(key: string, value: unknown, options?: PutOptions): Promise<WriteResult> {
    return await this.asOneCall("put", (begun) =>
      this.withValid(key, value, (valid) => begun.put(key, valid, this.withoutSchema(options)), options?.signal),
    );
  }

  override async create(key: string, value: unknown, options?: CreateOptions): Promise<boolean> {
    return await this.asOneCall("create", (begun) =>
      this.withValid(key, value, (valid) => begun.create(key, valid, this.withoutSchema(options)), options?.signal),
    );
  }

  override async compareAndSet<Value>(
    key: string,
    value: Value,
    options: CompareOptions,
  ): Promise<CompareResult<Value>> {
    return await this.asOneCall("compareAndSet", (begun) =>
      this.withValid(
        key,
        value,
        (valid) => begun.compareAndSet(key, valid as Value, this.withoutSchema(options)),
        options?.signal,
      ),
    );
  }

  override update<Value>(
    key: string,
    change: (value: Value | undefined) => Value | undefined | Promise<Value | undefined>,
    options?: UpdateOptions,
  ): Promise<Value | undefined> {
    if (typeof change !== "function") return super.update(key, change, options);
    const validChange = async (value: Value | undefined) => {
      // The function may change its argument.
      const formers = value === undefined ? [] : [comparableOf(value, this.shared.useBigInt) as string];
      const next = await change(value);
      // The update refuses a spread. The schema might strip its fields, and so hide that the value is lost.
      if (next === undefined || isSpreadOf(next, value)) return next;
      return await this.withValid(key, next, (valid) => valid as Value, undefined, formers);
    };
    return super.update(key, validChange, this.withoutSchema(options));
  }

  /** A write refuses a schema among its options, unless it is that of its bucket, with which it may share them. */
  private withoutSchema<Options extends object | undefined>(options: Options): Options {
    const isShared = (options as Partial<SchemaOptions> | undefined)?.schema === this.schema;
    return isShared ? { ...snapshotOfOptions("put", options as Options & object), schema: undefined } : options;
  }

  override add(): Promise<never> {
    return this.refuseEdit("add");
  }

  override addMany(): Promise<never> {
    return this.refuseEdit("addMany");
  }

  protected override edit(call: string): Promise<never> {
    return this.refuseEdit(call);
  }

  /** The client never sees the value that such an edit leads to before it is stored. */
  private async refuseEdit(call: string): Promise<never> {
    throw this.errors.explain(badRequest(EDITS_REFUSAL), call);
  }
}

function conflictError(bucket: string, key: string, { kind, place }: Conflict): Error {
  const part = `${place} of the key ${shown(key)}`;
  const complaints = {
    changed: `would change ${part}, which the function has left as it was stored; change the key through a bucket whose schema leaves stored values as they are, or let the function return that part in another form`,
    stripped: `would strip ${part}, a stored field to which the function has given a new content; let the schema accept that content, or let the function leave the field as it was or remove it`,
    ambiguous: `changes several elements of a list, so it is unclear which element gets ${part}, a stored field that it strips; add the field to the schema, or give each element an id that the schema leaves as it is`,
  };
  return badRequest(`the schema of ${bucket} ${complaints[kind]}`);
}

function schemaError(bucket: string, key: string, issues: readonly SchemaIssue[]): BadRequestError {
  const named = issues.slice(0, NAMED_ISSUES_MAX).map(({ path, message }) => {
    const steps = Array.from(path ?? [], (step) => stepTo(typeof step === "object" ? step?.key : step));
    return `value${steps.join("")}: ${message}`;
  });
  const more = issues.length > named.length ? `; and ${issues.length - named.length} more` : "";
  const detail = `the schema of ${bucket} refuses the value for the key ${shown(key)}: ${named.join("; ")}${more}`;
  return new BadRequestError({ code: "bad-request", detail, cause: issues });
}
