/** The cluster log's messages, reports and voter record have the bytes of release 0.2.0, whatever the code calls them. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import type { Envelope } from "../../../src/core/cluster-log/driver.js";
import { decodeResponse, decodeTold, encodeResponse, encodeTold } from "../../../src/core/cluster-log/questions.js";
import { putVoterRecord, readVoterRecord } from "../../../src/core/cluster-log/records.js";
import { fromReleasedSpelling, toReleasedSpelling } from "../../../src/core/cluster-log/spelling.js";
import type { Storage } from "../../../src/core/ports.js";
import { recordRun, type Sample, sampleOf } from "./recorded-run.js";

const FILE = new URL("../../../../test/core/cluster-log/released-bytes.json", import.meta.url);
const RELEASED: Record<string, Sample> = JSON.parse(readFileSync(FILE, "utf8"));

function releasedBytes(kind: string): Uint8Array {
  const { checksum, json } = RELEASED[kind] as Sample;
  return Buffer.concat([Buffer.from(checksum, "hex"), Buffer.from(json)]);
}

/** The JSON of each sample without its numbers and ids, which depend on the timing of a run. */
function withoutNumbers(samples: Record<string, Sample>): Record<string, string> {
  const blanked = (json: string) => json.replace(/[0-9a-f]{16,}|\d+/g, "#");
  return Object.fromEntries(Object.entries(samples).map(([kind, { json }]) => [kind, blanked(json)]));
}

test("a run writes the fields and kinds of release 0.2.0, in its order", () => {
  assert.deepEqual(withoutNumbers(recordRun()), withoutNumbers(RELEASED));
});

const MESSAGES: Record<string, { kind: string; isPreVote?: boolean; isReply?: boolean }> = {
  "request-vote, trial": { kind: "request-vote", isPreVote: true },
  "vote, trial": { kind: "vote", isPreVote: true, isReply: true },
  "request-vote": { kind: "request-vote", isPreVote: false },
  vote: { kind: "vote", isPreVote: false, isReply: true },
  "append-entries": { kind: "append-entries" },
  "install-snapshot": { kind: "install-snapshot" },
  appended: { kind: "append-entries-reply", isReply: true },
  late: { kind: "stale-term", isReply: true },
  "timeout-now": { kind: "timeout-now" },
};

for (const [released, { kind, isPreVote, isReply }] of Object.entries(MESSAGES)) {
  test(`the message "${released}" of release 0.2.0 is understood, and encoded as it came`, () => {
    const envelope = decodeTold(releasedBytes(released)) as Envelope;
    const { message } = envelope;
    assert.equal(message.kind, kind);
    assert.equal("isPreVote" in message ? message.isPreVote : undefined, isPreVote);
    assert.equal(message.toVoter?.startsWith(`${message.to}/`), isReply);
    assert.deepEqual(sampleOf(encodeTold(envelope)), RELEASED[released]);
  });
}

test("a report of release 0.2.0 is understood, and encoded as it came", () => {
  const response = decodeResponse(releasedBytes("answer with a report"));
  assert.ok(response?.report !== undefined);
  assert.match(response.report.voterId, /^n\d\/[0-9a-f]{16}$/);
  assert.deepEqual(sampleOf(encodeResponse(response)), RELEASED["answer with a report"]);
});

test("a voter record of release 0.2.0 is understood, and stored as it was", () => {
  const { identity, store } = JSON.parse((RELEASED["voter record"] as Sample).json);
  const storage = { durable: () => releasedBytes("voter record"), identity: () => identity };
  const record = readVoterRecord(storage as unknown as Storage);
  assert.ok(record !== undefined);
  assert.equal(record.voterId, store);
  assert.deepEqual(sampleOf(putVoterRecord(record).value as Uint8Array), RELEASED["voter record"]);
});

test("names that users have chosen are not translated", () => {
  const message = { snapshot: { state: { addresses: { store: {}, voterId: {} }, kind: "late" } } };
  assert.deepEqual(toReleasedSpelling(message), message);
  assert.deepEqual(fromReleasedSpelling(message), message);
});
