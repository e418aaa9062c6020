/** Redis' protocol on the port for HTTP: its bytes, its limits, TLS and tokens, and the end of a connection. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { connect } from "node:tls";
import * as fc from "fast-check";
import { Parser, type Request } from "../../../src/server/redis/parser.js";
import { writeTokens } from "../../../src/testing/tokens.js";
import { makeAuthority, makeCertificate } from "../../certificates.js";
import { Deadline, eventually } from "../../eventually.js";
import { SEED } from "../../seed.js";
import { encoded, folderFor, nodeFor, RawClient } from "./harness.js";

test("requests are the same however their bytes are cut, and one that is too large is dropped alone", async () => {
  const word = fc.string({ unit: fc.constantFrom("a", "\r", "\n", "$", "*", "\xff"), maxLength: 40, size: "max" });
  const requests = fc.array(fc.array(word, { minLength: 1, maxLength: 4 }), { maxLength: 5 });
  const property = fc.property(requests, fc.integer({ min: 1, max: 50 }), (sent, step) => {
    const bytes = Buffer.from(sent.map(encoded).join(""), "latin1");
    const parser = new Parser();
    const read: Request["words"][] = [];
    for (let at = 0; at < bytes.length; at += step) {
      parser.push(bytes.subarray(at, at + step));
      for (let request = parser.next(80); request; request = parser.next(80)) read.push(request.words);
    }
    const fits = (words: string[]) => words.join("").length + 8 * words.length <= 80;
    assert.deepEqual(
      read,
      sent.map((words) => (fits(words) ? words : [])),
    );
  });
  await fc.assert(property, { seed: SEED });
});

test("the port of a node of its own", async (context) => {
  const limits = "limits: { headersDeadlineMs: 60000, requestsPendingMax: 20, subscriberBytesPendingMax: 1048576 }";
  const { open, url, stop } = await nodeFor(context, limits);
  const client = await open();

  await context.test("RESP3 has its own forms", async () => {
    await client.expect(["ZADD z 1.5 a", 1], ["HSET h f v", 1], ["SADD s a", 1], ["HELLO 4", /^-NOPROTO/]);
    const reads = ["ZSCORE z a", "ZRANGE z 0 -1 WITHSCORES", "HGETALL h", "SMEMBERS s"];
    assert.deepEqual(await client.pipeline(reads), ["1.5", ["a", "1.5"], ["f", "v"], ["a"]]);
    await client.expect(["HELLO 3 SETNAME me", /proto,3/], ["CLIENT GETNAME", "me"], ["INFO", /loading:0/]);
    assert.deepEqual(await client.pipeline(reads), [",1.5", [["a", ",1.5"]], ["%", "f", "v"], ["~", "a"]]);
  });

  await context.test("what a web page can send is no command", async () => {
    for (const start of ["*", "*1", "POST"]) {
      const page = await open();
      page.socket.end(`${start} /x HTTP/1.1\r\nHost: localhost\r\n\r\n${encoded(["SET", "page", "1"])}`);
      await page.closed;
    }
    const broken = await open();
    broken.socket.write(`PING\r\n${encoded(["INCR", "before"])}SET page 1\r\n${encoded(["SET", "page", "1"])}`);
    assert.deepEqual([await broken.next(), await broken.next()], ["+PONG", 1]);
    assert.match(String(await broken.next()), /^-ERR Protocol error/);
    await broken.closed;
    await client.expect(["GET page", null]);
  });

  await context.test("a long pipeline keeps its order, and waits where admission would refuse", async () => {
    const commands = Array.from({ length: 600 }, (_, index) => ["INCR", `${"n".repeat(500)}${index % 30}`]);
    const expected = commands.map((_, index) => Math.floor(index / 30) + 1);
    assert.deepEqual(await client.pipeline(commands), expected);
    assert.deepEqual(await client.pipeline(["SET o 1", "GET o", "INCR o", "GET o", "DEL o", "GET o"]), [
      "+OK",
      "1",
      2,
      "2",
      1,
      null,
    ]);
    const many = ["MSET", ...Array.from({ length: 300 }, (_, index) => [`m${index}`, "v"]).flat()];
    assert.deepEqual(await client.pipeline([many, "GET m299"]), ["+OK", "v"]);
    assert.match(await (await fetch(`${url}/metrics`)).text(), /murmur_redis_commands_total\{command="INCR"\} 602/);
  });

  await context.test("a long pipeline leaves room for the command of another connection", async () => {
    const other = await open();
    const replies = client.pipeline(Array.from({ length: 1000 }, () => "INCR turns"));
    // In a pause between two tries the pipeline could end.
    for (const deadline = new Deadline(); (await other.ask("GET turns")) === null; deadline.check());
    assert.ok(Number(await other.ask("GET turns")) < 1000);
    assert.equal((await replies).at(-1), 1000);
  });

  await context.test("a command that is too large is refused, and the connection goes on", async () => {
    const [refusal, pong] = await client.pipeline([["SET", "k", "v".repeat(5_000_000)], "PING"]);
    assert.deepEqual([refusal, pong], ["-UNSUPPORTED a command has at most 4194304 bytes (batchBytesMax)", "+PONG"]);
  });

  await context.test("a client that ends its side gets all its replies", async () => {
    const leaving = await open();
    const replies = leaving.pipeline(["SET left 1", "INCR left", "GET left"]);
    leaving.socket.end();
    assert.deepEqual(await replies, ["+OK", 2, "2"]);
    await leaving.closed;
    const quitting = await open();
    assert.deepEqual(await quitting.pipeline(["INCR left", "QUIT", "INCR left"]), [3, "+OK", "closed"]);
  });

  await context.test("a subscriber that reads nothing loses its subscription", async () => {
    const slow = await open();
    await slow.expect(["SUBSCRIBE c", ["subscribe", "c", 1]]);
    slow.socket.pause();
    await eventually(async () => (await client.ask(["PUBLISH", "c", "m".repeat(500_000)])) === 0);
    slow.socket.resume();
    await slow.closed;
  });

  await context.test("a node that stops answers each command that it has begun", async () => {
    const replies = client.pipeline(Array.from({ length: 600 }, () => "INCR last"));
    const idle = await open();
    await idle.expect(["PING", "+PONG"]);
    await Promise.all([stop(), idle.closed, client.closed]);
    assert.equal(await idle.next(), "closed");
    const answered = (await replies).filter((reply) => reply !== "closed");
    assert.deepEqual(
      answered,
      answered.map((_, index) => index + 1),
    );
  });
});

test("the time that HTTP gives a request", async (context) => {
  const { open } = await nodeFor(context, "limits: { headersDeadlineMs: 100 }");

  await context.test("does not end a connection that has sent a command", async () => {
    // On a busy machine the time may be over before the first command is sent.
    const greeted = async () => {
      const client = await open();
      return { client, reply: await client.ask("PING") };
    };
    const { client } = await eventually(greeted, ({ reply }) => reply === "+PONG");
    const halfAsked = async () => {
      const silent = await open();
      silent.socket.write("GET / HTTP/1.1\r\n");
      return silent.next();
    };
    assert.match(String(await eventually(halfAsked, (reply) => reply !== "closed")), /408/);
    await client.expect(["PING", "+PONG"]);
  });

  await context.test("ends a connection that has sent nothing, without a word of HTTP", async () => {
    const { socket, closed } = await open();
    await closed;
    assert.equal(socket.bytesRead, 0);
  });
});

test("EXEC needs room as other commands do, and one that is refused ends its transaction", async (context) => {
  const { open, url } = await nodeFor(context, "limits: { requestsPendingMax: 1, requestDeadlineMs: 20 }");
  const client = await open();
  const upload = await open();
  // An upload takes the only room until its body has come.
  upload.socket.write("PUT /v1/buckets/plain/keys/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n");
  // A command that came before the upload would take the room, and the upload would be refused.
  const metrics = async () => (await fetch(`${url}/metrics`)).text();
  await eventually(metrics, (text) => /^murmur_requests_pending 1$/m.test(text));
  await client.expect(["GET k", /^-TRYAGAIN .*requestsPendingMax/]);
  await client.expect(["MULTI", "+OK"], ["INCR k", "+QUEUED"], ["EXEC", /^-TRYAGAIN .*requestsPendingMax/]);
  upload.socket.write("v");
  await upload.next();
  await client.expect(["EXEC", "-ERR EXEC without MULTI"]);
  assert.equal((await fetch(`${url}/v1/buckets/redis/keys/k?timeout=30s`)).status, 404);
});

test("a connection that shows no token is ended", async (context) => {
  const { file } = writeTokens(folderFor(context), {});
  const { open } = await nodeFor(
    context,
    `security: { tokensFile: ${JSON.stringify(file)} }\nlimits: { headersDeadlineMs: 100 }`,
  );
  const greeted = async () => {
    const stranger = await open();
    return { stranger, reply: await stranger.ask("PING") };
  };
  // On a busy machine the time may be over before the command is sent.
  const { stranger, reply } = await eventually(greeted, (tried) => tried.reply !== "closed");
  assert.match(String(reply), /^-NOAUTH/);
  await stranger.closed;
});

test("with TLS and tokens, a token is the password and its roles count", async (context) => {
  const folder = folderFor(context);
  await makeAuthority(folder);
  const tls = await makeCertificate(folder, "n1");
  const { file, tokens } = writeTokens(folder, { reader: ["read:redis"], writer: ["write:redis"] });
  const { open, port } = await nodeFor(context, `security: ${JSON.stringify({ tokensFile: file, tls })}`);
  await (await open()).expect(["PING", /^-ERR this node needs TLS.*rediss:/]);
  const socket = connect({ port, host: "127.0.0.1", ca: readFileSync(tls.ca) });
  await once(socket, "secureConnect");
  await new RawClient(socket).expect(
    ["GET k", "-NOAUTH Authentication required."],
    ["HELLO 3", /^-NOAUTH/],
    [["SET", "k", "v".repeat(20_000)], /^-NOAUTH/],
    ["AUTH wrong", /^-WRONGPASS/],
    ["PUBLISH redis:c m", /^-NOAUTH/],
    [`AUTH ${tokens.writer}`, "+OK"],
    [["SET", "k", "v".repeat(20_000)], "+OK"],
    ["SET k v GET", /^-NOPERM the token writer lacks the role read:redis/],
    ["MSET k w x:k w", /^-NOPERM .* write:exact/],
    ["PUBLISH redis:c m", 0],
    ["PUBLISH c m", /^-NOPERM/],
    ["SCAN 0 MATCH k*", /^-NOPERM/],
    [`HELLO 3 AUTH default ${tokens.reader}`, /proto,3/],
    ["STRLEN k", 20_000],
    ["SCAN 0 MATCH k*", ["0", ["k"]]],
    ["DEL k", /^-NOPERM/],
    ["PSUBSCRIBE *", /^-NOPERM/],
    ["RESET", "+RESET"],
    ["GET k", /^-NOAUTH/],
    ["QUIT", "+OK"],
  );
});
