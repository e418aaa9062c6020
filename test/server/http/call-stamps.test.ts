/** Puts with `actor` and `Murmur-Began`, through the routes of simulated nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeResponse, encodeRequest, type ResponseMessage } from "../../../src/api/wire/request-frames.js";
import { utf8 } from "../../../src/util/bytes.js";
import { ConvertingCluster, USERS } from "../../core/cluster-log/converting-cluster.js";
import { ServedNode } from "../../sim/calls/served-node.js";

const ACTOR = "0123456789ab";
const STEPS_MAX = 1000;

/** A call that puts `mine` into the key `k`, and begins now. The result sends an attempt, and returns its status. */
function callOf(cluster: ConvertingCluster, form: "single" | "batch") {
  const node = new ServedNode(cluster, "n1", assert.ifError);
  const nowUs = () => Math.ceil(cluster.clock.wallMs() * 1000);
  const begunUs = nowUs();

  return async (isRepeated: boolean, { key = "", repeated = `${Math.floor((nowUs() - begunUs) / 1000)}ms` } = {}) => {
    const fields = { actor: ACTOR, ...(isRepeated ? { repeated } : {}) };
    const headers = ["Murmur-Began", `${begunUs}`, "Content-Type", "application/json"];
    if (isRepeated) headers.push("Murmur-Sent", `${nowUs()}`);
    if (key !== "") headers.push("Idempotency-Key", key);
    const batch = { ...fields, partial: false, writes: [{ bucket: USERS, key: "k", json: "mine" }] };
    const payload =
      form === "single"
        ? encodeRequest(1, "PUT", `/v1/buckets/${USERS}/keys/k?${new URLSearchParams(fields)}`, headers, utf8('"mine"'))
        : encodeRequest(1, "POST", "/v1/batch", headers, utf8(JSON.stringify(batch)));

    let response: ResponseMessage | undefined;
    const onResponse = (bytes: Uint8Array) => {
      response = decodeResponse(bytes);
    };
    node.accept(payload, { onResponse, onReset: assert.fail }, () => {});
    for (let steps = 0; response === undefined; steps++) {
      assert.ok(steps < STEPS_MAX, "the node has not responded");
      await new Promise(setImmediate);
      cluster.run(10);
    }
    return response.status;
  };
}

for (const form of ["single", "batch"] as const) {
  test(`a ${form} put that was made before its bucket became agreed is not made again`, async () => {
    for (const key of ["", "once"]) {
      const cluster = new ConvertingCluster();
      const send = callOf(cluster, form);
      assert.ok((await send(false, { key })) < 300);
      cluster.convert();
      cluster.put("k", "later");
      cluster.run(10);
      const status = await send(true, { key });
      assert.equal(cluster.get("k"), "later");
      assert.equal(status < 300, key !== "", "only an idempotency key shows that the put was made");
    }
  });

  test(`the attempts of a ${form} put count once in a bucket that was agreed when it began`, async () => {
    const cluster = new ConvertingCluster();
    cluster.convert();
    cluster.run(10);
    const send = callOf(cluster, form);
    assert.ok((await send(false)) < 300);
    cluster.put("k", "later");
    assert.ok((await send(true)) < 300);
    assert.equal(cluster.get("k"), "later");
  });

  test(`a ${form} put that claims to be older than any clock can count ends in a response`, async () => {
    const cluster = new ConvertingCluster();
    const send = callOf(cluster, form);
    cluster.run(10);
    cluster.put("k", "later", { level: "ALL" });
    for (const repeated of ["200000d", "100000000d"]) assert.ok((await send(true, { repeated })) < 300);
    assert.equal(cluster.get("k"), "later");
  });
}
