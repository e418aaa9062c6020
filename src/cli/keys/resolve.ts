/**
 * `murmur resolve`: replaces the siblings of a key with one value.
 *
 * It reads the siblings, prints them, and writes the value with the context of that read.
 * So it supersedes only what was printed: a value that another client writes in the meantime
 * stays as a sibling. The numbers of siblings may have changed since the user saw them. With
 * the `--context` of that time, `--pick` is refused unless the siblings are still the same.
 *
 * A picked sibling keeps its expiry, or its lack of one. Another value lasts as long as the sibling that would have
 * lasted longest, as a merged value does.
 */

import type { EnvelopeResponse, ValueResponse } from "../../api/responses.js";
import { headersByName } from "../../client/connection/messages.js";
import { sentTtl } from "../../client/values/expiry.js";
import { NO_TTL } from "../../core/config/bucket-overrides.js";
import { EXIT, type ExitCode, usage } from "../exit.js";
import { invocation } from "../invocation.js";
import { wordFor } from "../output/one-line.js";
import { commandLine, printJson, say } from "../output/terminal.js";
import { contentTypeOf, openForKey, readEnvelope, reportWrite, sayHowToResolve, type WriteOptions } from "./get-put.js";
import { headerValue, keyRequest } from "./key-request.js";
import { askAboutKey } from "./session-file.js";
import { printSiblings } from "./siblings.js";

interface ResolveOptions extends WriteOptions {
  readonly pick?: string;
  readonly value?: string;
  readonly asJson?: boolean;
  readonly contentType?: string;
}

export async function resolve(bucket: string, key: string, options: ResolveOptions): Promise<ExitCode> {
  checkOptions(options);
  const { cluster, name } = await openForKey(bucket, key, options);
  // `--consistency` is the level of the write. The read has the bucket's own level, as other reads have.
  const { consistency: _level, ...readOptions } = options;
  const envelope = await readEnvelope(cluster, bucket, key, { ...readOptions, merge: "never" });
  const { siblings } = envelope;
  if (siblings.length === 0) return nothingToResolve(bucket, key, name, envelope, options);
  // If a reader such as `head` closes stdout after the table, the command ends before the write.
  invocation().exitCode = EXIT.failure;
  if (!options.json) printSiblings(siblings);
  if (options.pick !== undefined && options.context !== undefined && options.context !== envelope.context) {
    say(`${name}: the siblings have changed since that context; nothing was written`);
    return undecided(bucket, key, envelope, options);
  }
  const chosen = chosenValue(siblings, options);
  if (chosen === undefined) return undecided(bucket, key, envelope, options);
  const { ttl, headers: ofTtl } = sentTtl(chosen.expiresAt === undefined ? NO_TTL : new Date(chosen.expiresAt));
  const context = options.context ?? envelope.context;
  const headers = { "Content-Type": chosen.contentType, ...headersByName(ofTtl) };
  const request = keyRequest("PUT", bucket, key, { ...options, ttl, context }, headers);
  const response = await askAboutKey(cluster, bucket, key, options, { ...request, body: chosen.value });
  const isOlder = context !== envelope.context;
  const replaced = isOlder ? "only what that context covers" : `${siblings.length} siblings`;
  const sentence = `${name}: ${chosen.what} replaces ${replaced}; values written in the meantime are kept`;
  return reportWrite(response, `resolve ${name}`, sentence, options, () => true);
}

function checkOptions({ pick, value, contentType }: ResolveOptions): void {
  if (pick !== undefined && value !== undefined) throw usage("give --pick or --value, not both");
  if (value === undefined && contentType !== undefined)
    throw usage("--content-type goes with --value; a sibling keeps its own type");
  if (pick === undefined || /^[1-9]\d{0,5}$/.test(pick)) return;
  throw usage(`--pick: expected the number of a sibling, found ${JSON.stringify(pick)}`);
}

/** Prints what was read, and the commands that resolve it, when nothing was written. */
function undecided(bucket: string, key: string, envelope: EnvelopeResponse, options: ResolveOptions): ExitCode {
  if (options.json) printJson(envelope);
  sayHowToResolve(bucket, key, envelope, options);
  return EXIT.siblings;
}

/** Reports a key without siblings. Its one value may be the decision of somebody else, so it is not replaced. */
function nothingToResolve(
  bucket: string,
  key: string,
  name: string,
  read: EnvelopeResponse,
  options: ResolveOptions,
): ExitCode {
  const { json, pick, value, sort, node, config, contentType } = options;
  if (json) printJson(read);
  say(read.found ? `${name}: has only one value, there is nothing to resolve` : `${name}: not found`);
  if (!read.found) return EXIT.notFound;
  if (pick === undefined && value === undefined) return EXIT.ok;
  const rest = { "content-type": contentType, context: read.context, sort: sort && wordFor(sort), node, config };
  const put = commandLine("put", [bucket, wordFor(key), "VALUE"], { ...rest, "session-file": options.sessionFile });
  say(`nothing was written; to replace that value: ${put}`);
  return EXIT.conditionFailed;
}

interface ChosenValue {
  /** Describes the value in messages. */
  readonly what: string;
  readonly contentType: string;
  readonly value: Buffer;
  readonly expiresAt: string | undefined;
}

/** The value of `--value` or `--pick`; undefined without these options. */
function chosenValue(
  siblings: readonly ValueResponse[],
  { pick, value, contentType, asJson }: ResolveOptions,
): ChosenValue | undefined {
  if (value !== undefined) {
    const bytes = Buffer.from(value, "utf8");
    const type = headerValue("--content-type", contentType ?? contentTypeOf(bytes, asJson));
    // Sorting puts undefined last.
    const expiries = siblings.map(({ expiresAt }) => expiresAt).sort();
    return { what: `a value of ${bytes.length} bytes`, contentType: type, value: bytes, expiresAt: expiries.at(-1) };
  }
  if (pick === undefined) return undefined;
  const picked = siblings[Number(pick) - 1];
  if (picked === undefined) throw usage(`--pick: expected 1 to ${siblings.length}, found ${pick}`);
  const bytes = Buffer.from(picked.value, "base64");
  return { what: `sibling ${pick}`, contentType: picked.contentType, value: bytes, expiresAt: picked.expiresAt };
}
