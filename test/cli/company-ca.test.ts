/** A company's CA with limits gives certificates that work, or is refused before any node has adopted one. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer, type Server } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { newAuthority, newNodeCertificate } from "../../src/cli/setup/certificates.js";
import { Certificate } from "../../src/machine/system/certificate.js";
import { SimMeter } from "../../src/sim/meter.js";
import { eventually } from "../eventually.js";
import { murmur, temporaryFolder } from "./harness.js";

const OPENSSL = { skip: spawnSync("openssl", ["version"]).status !== 0 && "OpenSSL is not installed" };
const DOMAIN = "nameConstraints=critical,permitted;DNS:corp.example";
const SERVERS_ONLY = "extendedKeyUsage=serverAuth";

/** The files of a cluster with its own CA, whose operator has begun the move to a company's CA with these limits. */
async function movingTo(limits: string, hasRoot = true) {
  const folder = temporaryFolder();
  const at = (name: string) => join(folder, name);
  const read = (name: string) => readFileSync(at(name), "utf8");
  const run = (...words: string[]) => murmur([...words, "--config", at("cluster.yaml")]);
  const nodes = [1, 2].map((n) => `{ id: n${n}, host: db${n}.corp.example, http: 8101, peer: 9101 }`);
  const security = '{ tokensFile: ./tokens, tls: { ca: ./ca.crt, cert: "./{id}.crt", key: "./{id}.key" } }';
  writeFileSync(at("cluster.yaml"), `cluster: shop\nnodes: [${nodes.join(", ")}]\nsecurity: ${security}\n`);
  assert.equal((await run("certs")).code, 0);

  const key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
  writeFileSync(at("team.ext"), `basicConstraints=critical,CA:true\nkeyUsage=critical,keyCertSign\n${limits}\n`);
  for (const words of [
    `req -x509 ${key} -keyout root.key -out root.crt -subj /CN=Root -days 3000`,
    `req ${key} -keyout ca.key -out team.csr -subj /CN=Team`,
    "x509 -req -in team.csr -CA root.crt -CAkey root.key -set_serial 1 -days 1500 -extfile team.ext -out team.crt",
  ]) {
    assert.equal(spawnSync("openssl", words.split(" "), { cwd: folder }).status, 0, words);
  }
  writeFileSync(at("ca.crt"), read("team.crt") + (hasRoot ? read("root.crt") : "") + read("ca.crt"));

  /** Gives n1 a certificate of the company's CA without a trial, as the company's own tools would. */
  const signUntried = async () => {
    const names = { cluster: "shop", id: "n1", hosts: ["db1.corp.example"] };
    const issued = await newNodeCertificate({ cert: read("team.crt"), key: read("ca.key") }, names);
    writeFileSync(at("n1.crt"), issued.cert);
    writeFileSync(at("n1.key"), issued.key);
    return issued;
  };
  return { at, read, run, signUntried };
}

test("a CA that is limited to a domain signs, with the loopback names that it allows", OPENSSL, async () => {
  for (const [limits, addresses] of [
    [`${DOMAIN},permitted;IP:127.0.0.0/255.0.0.0`, "IP Address:127.0.0.1, "],
    [`${DOMAIN},permitted;IP:10.0.0.0/255.0.0.0`, ""],
  ] as const) {
    const { read, run } = await movingTo(limits);
    for (const words of [["certs"], ["certs", "--remove-old-ca"], ["config", "check"]]) {
      const { code, stdout, stderr } = await run(...words);
      assert.equal(code, 0, stdout + stderr);
    }
    const { subjectAltName, issuer } = new X509Certificate(read("n1.crt"));
    assert.deepEqual([issuer, subjectAltName], ["CN=Team", `DNS:db1.corp.example, ${addresses}URI:murmur://shop/n1`]);
  }
});

test("certs refuses a CA whose certificates TLS would refuse, and changes none", OPENSSL, async () => {
  for (const [limits, hasRoot, reason] of [
    [SERVERS_ONLY, true, /for n1 .* must allow serverAuth and clientAuth/],
    ["extendedKeyUsage=clientAuth", true, /for n1 .* must allow serverAuth and clientAuth/],
    ["", false, /for n1 .* up to their root/],
    [`${DOMAIN},excluded;DNS:db2.corp.example`, true, /for n2 \(db2.corp.example, .* name constraints/],
  ] as const) {
    const { read, run } = await movingTo(limits, hasRoot);
    const before = read("n1.crt");
    const { code, stderr } = await run("certs");
    assert.match(stderr, reason);
    assert.deepEqual([code, read("n1.crt")], [1, before]);
  }
});

test("config check finds a certificate that TLS refuses, and certs replaces it", OPENSSL, async () => {
  const { run, signUntried } = await movingTo(DOMAIN);
  await signUntried();
  const { code, stdout } = await run("config", "check");
  assert.match(stdout, /n1 cannot use its certificate: TLS refuses .*n1\.crt: the name constraints/);
  assert.equal(code, 2);
  assert.match((await run("certs")).stdout, /n1 .* renewed: TLS refuses/);
  assert.equal((await run("config", "check")).code, 0);
});

test("a running node keeps its certificate if peers would refuse the new one", OPENSSL, async () => {
  const { at, signUntried } = await movingTo(SERVERS_ONLY);
  const timers = new Set<() => void>();
  const after = (_delayMs: number, fn: () => void) => {
    timers.add(fn);
    return () => void timers.delete(fn);
  };
  const lines: string[] = [];
  const note = (line: string) => void lines.push(line);
  const nextLine = async () => {
    lines.length = 0;
    for (const timer of [...timers]) if (timers.delete(timer)) timer();
    await eventually(async () => lines.length > 0);
    return lines.join("\n");
  };
  const files = { ca: at("ca.crt"), cert: at("n1.crt"), key: at("n1.key") };
  const clock = { after, nowMs: () => 0, wallMs: () => 0, wallUs: () => 0 };
  const certificate = new Certificate(files, clock, { info: note, warn: note }, new SimMeter(), "murmur://shop/n1");
  const first = certificate.material;

  await signUntried();
  assert.match(await nextLine(), /the old one stays: TLS refuses .* clientAuth/);
  assert.match(await nextLine(), /the old one stays: TLS refuses/, "it is tried again");
  for (const ending of ["crt", "key"]) copyFileSync(at(`n2.${ending}`), at(`n1.${ending}`));
  assert.match(await nextLine(), /the old one stays: .* is not for murmur:\/\/shop\/n1/);
  assert.equal(certificate.material, first);

  writeFileSync(files.cert, first.cert as Buffer);
  writeFileSync(files.key, first.key as Buffer);
  assert.equal(await nextLine(), "the node uses its new certificate");
  certificate.close();
  assert.equal(timers.size, 0);
});

test("a put whose handshake has failed was not applied", OPENSSL, async () => {
  const { at, signUntried } = await movingTo(DOMAIN);
  const putTo = async (server: Server) => {
    await once(server.listen(0, "127.0.0.1"), "listening");
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const { stderr } = await murmur(["put", "users", "ada", "1", "--node", url, "--ca", at("ca.crt")]);
    server.close();
    assert.doesNotMatch(stderr, /may have been applied/);
    return stderr;
  };
  const refused = await putTo(createTlsServer(await signUntried()));
  assert.match(refused, /TLS refuses its certificate \(permitted subtree violation\)/);
  assert.doesNotMatch(refused, /is the cluster up/);
  assert.match(await putTo(createServer((socket) => socket.once("data", () => socket.destroy()))), /hung up/);
});

test("an IPv6 address with a dotted part gets a certificate for that address", async () => {
  const names = { cluster: "shop", id: "n1", hosts: ["::ffff:10.0.0.1"] };
  const { cert } = await newNodeCertificate(await newAuthority("shop"), names);
  assert.ok(new X509Certificate(cert).checkIP("::ffff:10.0.0.1"));
});
