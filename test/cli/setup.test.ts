/** `murmur init --hosts`, `murmur certs`, and what `murmur config check` says of their files. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { certificatesIn } from "../../src/cli/setup/certificate-facts.js";
import { newAuthority, newNodeCertificate } from "../../src/cli/setup/certificates.js";
import { fileMistakes, fileWarnings, startTrouble } from "../../src/cli/setup/check-security-files.js";
import { type AuthorityChange, type IssuedFiles, issueFiles, type NodeCertificate } from "../../src/cli/setup/issue.js";
import { loadClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig, TlsFiles } from "../../src/core/config/cluster.js";
import type { Clock } from "../../src/core/ports.js";
import { Certificate } from "../../src/machine/system/certificate.js";
import { isIssuer, readTlsFiles } from "../../src/machine/system/tls.js";
import { hashOfToken, parseTokens } from "../../src/server/edge/tokens.js";
import { murmurIn, temporaryFolder } from "./harness.js";

const NODES =
  "nodes:\n  - { id: n1, host: db1, http: 8101, peer: 9101 }\n  - { id: n2, host: db2, http: 8101, peer: 9101 }";
const SECURITY =
  'security:\n  tokensFile: ./tokens\n  tls: { ca: ./tls/ca.crt, cert: "./tls/node.crt", key: "./tls/node.key" }';

function written(text = `cluster: shop\n${NODES}\n${SECURITY}\n`): string {
  const path = join(temporaryFolder(), "cluster.yaml");
  writeFileSync(path, text);
  return path;
}

function read(path: string): ClusterConfig {
  const config = loadClusterFile(path);
  assert.ok(!Array.isArray(config), JSON.stringify(config));
  return config;
}

function issue(path: string, change?: AuthorityChange): Promise<IssuedFiles> {
  const config = read(path);
  return issueFiles(config, config.security.tls as TlsFiles, path, change);
}

const changesOf = ({ nodes }: IssuedFiles) => nodes.map(({ change }) => change);

test("init --hosts makes a folder for each host with which its node can start, and shows the token once", async () => {
  const folder = temporaryFolder();
  const words = ["init", "--hosts", "db1,10.0.0.2,fd00::3", "--cluster", "shop"];
  const { code, stdout, stderr } = await murmurIn(folder, words);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /scp -rp hosts\/fd00--3 '\[fd00::3\]:murmur'/);
  assert.match(stderr, /murmur node n3 +# on fd00::3/);
  for (const [index, host] of ["db1", "10.0.0.2", "fd00--3"].entries()) {
    const path = join(folder, "hosts", host, "cluster.yaml");
    const config = read(path);
    assert.equal(config.cluster, "shop");
    assert.equal(config.buckets.get("redis")?.type, "redis");
    assert.equal(config.buckets.get("redis-exact")?.isAgreed, true);
    assert.deepEqual(await fileMistakes(config, path), []);
    const { cert, key } = readTlsFiles(config.security.tls as TlsFiles);
    assert.match(String(cert), /^-----BEGIN CERTIFICATE/);
    assert.match(String(key), /^-----BEGIN PRIVATE KEY/);
    const [token, ...others] = parseTokens(readFileSync(join(folder, "hosts", host, "tokens"), "utf8"), "tokens");
    assert.equal(token?.hash, hashOfToken(stdout.trim()), String(index));
    const hash = hashOfToken(readFileSync(join(folder, "hosts", host, "backup.token"), "utf8").trim());
    assert.deepEqual(others, [{ id: "backup", hash, grants: [{ role: "backup", buckets: undefined }] }]);
  }
  const exposed = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter(
    (name) => /\.key$|tokens?$/.test(name) && (statSync(join(folder, name)).mode & 0o077) !== 0,
  );
  if (process.platform !== "win32") assert.deepEqual(exposed, []);
  assert.ok(!readdirSync(join(folder, "hosts", "db1", "tls")).includes("ca.key"), "the key of the authority stays");
  const again = await murmurIn(folder, words);
  assert.deepEqual([again.code, /nothing was written/.test(again.stderr)], [2, true]);
});

test("certs makes what is missing, renews what no longer fits, and keeps the rest", async () => {
  const path = written();
  assert.deepEqual(
    (await fileMistakes(read(path), path)).map(({ line, key }) => `${line} ${key}`),
    ["6 security.tokensFile", "7 security.tls", "7 security.tls"],
  );
  assert.deepEqual(changesOf(await issue(path)), ["made", "made"]);
  assert.deepEqual(await fileMistakes(read(path), path), []);
  const { nodes, written: others, token } = await issue(path);
  assert.deepEqual([changesOf({ nodes } as IssuedFiles), others, token], [["kept", "kept"], [], undefined]);
  const [first] = nodes;
  rmSync(first?.files.tls.key as string);
  assert.match((await fileMistakes(read(path), path))[0]?.sentence ?? "", /n1 .*node\.key is missing; `murmur certs`/);
  assert.deepEqual(changesOf(await issue(path)), ["renewed", "kept"]);
  writeFileSync(path, `cluster: shop\n${NODES.replace("db2", "db3")}\n${SECURITY}\n  allowedHosts: [shop.example]\n`);
  assert.deepEqual(changesOf(await issue(path)), ["renewed", "made"]);
  assert.deepEqual(fileWarnings(read(path), path), []);
});

test("certs without the key of the authority refuses a new node before it writes a file", async () => {
  const path = written();
  await issue(path);
  for (const name of ["tls/ca.key", "tokens"]) rmSync(join(dirname(path), name));
  writeFileSync(path, `cluster: shop\n${NODES.replace("db2", "db3")}\n${SECURITY}\n`);
  const files = () => readdirSync(dirname(path), { recursive: true }).sort();
  const before = files();
  await assert.rejects(issue(path), /n2: .*ca\.key\) is not here/);
  assert.deepEqual(files(), before);
});

test("a certificate in its last weeks is told and renewed", async () => {
  const path = written();
  const [first] = (await issue(path)).nodes as [NodeCertificate];
  const { cert, key } = first.files.tls;
  const [ca, caKey] = ["ca.crt", "ca.key"].map((name) => readFileSync(join(dirname(path), "tls", name), "utf8"));
  const authority = { cert: ca as string, key: caKey as string };
  const names = { cluster: "shop", id: "n1", hosts: ["db1"] };
  const old = await newNodeCertificate(authority, names, Date.now() - 700 * 86_400_000);
  writeFileSync(cert, old.cert);
  writeFileSync(key, old.key);
  assert.deepEqual(await fileMistakes(read(path), path), []);
  assert.match(
    fileWarnings(read(path), path)[0]?.sentence ?? "",
    /expire soon: n1 until \d{4}-\d\d-\d\d; `murmur certs`/,
  );
  assert.deepEqual(changesOf(await issue(path)), ["renewed", "kept"]);
  assert.deepEqual(fileWarnings(read(path), path), []);
});

test("at each step of a new authority, hosts with the last files and with the new ones trust each other", async () => {
  const path = written(`cluster: shop\n${NODES}\n${SECURITY.replaceAll("node.", "{id}.")}\n`);
  await issue(path);
  const filesNow = () => {
    const { ca, cert } = read(path).security.tls as TlsFiles;
    return { trusted: certificatesIn(ca), own: certificatesIn(cert.replace("{id}", "n1")) };
  };
  let last = filesNow();
  const begun = last;
  for (const change of ["new", undefined, "remove-old"] as const) {
    await issue(path, change);
    const now = filesNow();
    for (const [a, b] of [
      [last, now],
      [now, last],
    ] as const) {
      assert.ok(
        a.trusted.some((authority) => b.own.every((certificate) => isIssuer(authority, certificate))),
        `${change}`,
      );
    }
    last = now;
  }
  assert.equal(last.trusted.length, 1);
  assert.ok(!begun.own.some((certificate) => last.trusted.some((authority) => isIssuer(authority, certificate))));
});

test("a node that was started in the wrong folder or on the wrong host says where it belongs", async () => {
  const path = written();
  assert.match(startTrouble(read(path), "n1", path) ?? "", /node\.crt is missing; `murmur certs`/);
  await issue(path);
  assert.match(startTrouble(read(path), "n1", path) ?? "", /in \S+hosts[/\\]db1; copy that folder to db1/);
  const own = join(dirname(path), "hosts", "db1", "cluster.yaml");
  assert.equal(startTrouble(read(own), "n1", own), undefined);
  assert.match(startTrouble(read(own), "n2", own) ?? "", /not for n2, .*host of n1: `murmur node n1`/);
  rmSync(join(dirname(own), "tls", "ca.crt"));
  assert.match(startTrouble(read(own), "n1", own) ?? "", /ca\.crt is missing; `murmur certs`/);
});

test("the old authority stays while it has signed a certificate in use", async () => {
  const path = written();
  await issue(path);
  await issue(path, "new");
  await assert.rejects(issue(path, "remove-old"), /n1 is still signed by the old CA/);
});

const DAY_MS = 86_400_000;
const TOGETHER = `cluster: shop\n${NODES}\n${SECURITY.replaceAll("node.", "{id}.")}\n`;

/** A cluster file with an authority that has so many days left, and the certificates that it has signed back then. */
async function withAuthority(days: number): Promise<{ path: string; files: TlsFiles }> {
  const path = written(TOGETHER);
  const tls = (name: string) => join(dirname(path), "tls", name);
  const authority = await newAuthority("shop", Date.now() - (3650 - days) * DAY_MS);
  const signed = (id: string, host: string) =>
    newNodeCertificate(authority, { cluster: "shop", id, hosts: [host] }, Date.now() - 100 * DAY_MS);
  mkdirSync(tls(""));
  for (const [name, issued] of Object.entries({
    ca: authority,
    n1: await signed("n1", "db1"),
    n2: await signed("n2", "db2"),
  })) {
    writeFileSync(tls(`${name}.crt`), issued.cert);
    writeFileSync(tls(`${name}.key`), issued.key, { mode: 0o600 });
  }
  return { path, files: { ca: tls("ca.crt"), cert: tls("n1.crt"), key: tls("n1.key") } };
}

test("an authority in its last weeks is told by each command, with the step that helps next", async () => {
  const { path } = await withAuthority(10);
  const warnings = () =>
    fileWarnings(read(path), path)
      .map(({ sentence }) => sentence)
      .join("\n");
  const issued = await issue(path);
  assert.deepEqual(changesOf(issued), ["kept", "kept"], "new certificates would end on the same day");
  assert.equal(issued.nodes[0]?.until, issued.authorities[0]);
  assert.match(
    issued.warning ?? "",
    /^the certificate authority expires on .*`murmur certs --new-ca` makes a new one$/,
  );
  assert.equal(warnings(), issued.warning);
  assert.deepEqual(changesOf(await issue(path, "new")), ["kept", "kept"], "no host trusts the new authority yet");
  assert.match(warnings(), /^certificates expire soon: n1 until .*`murmur certs` renews them$/);
  assert.deepEqual(changesOf(await issue(path)), ["renewed", "renewed"]);
  assert.equal(warnings(), "");
});

test("after the end of the authority, nodes and commands name --new-ca, which mends it at once", async () => {
  const { path, files } = await withAuthority(-2);
  const advice = /ca\.crt has expired on .*`murmur certs --new-ca`/;
  assert.throws(() => readTlsFiles(files), advice);
  assert.match((await fileMistakes(read(path), path)).at(-1)?.sentence ?? "", advice);
  await assert.rejects(issue(path), advice);
  assert.deepEqual(changesOf(await issue(path, "new")), ["renewed", "renewed"]);
  assert.deepEqual(await fileMistakes(read(path), path), []);
});

test("a node measures the earlier of both ends, and warns once when its files stay away", async (context) => {
  const { files } = await withAuthority(10);
  // Certificates of earlier releases outlive their authority.
  const request = spawnSync("openssl", ["req", "-new", "-key", files.key, "-subj", "/CN=n1"]);
  if (request.error !== undefined) return context.skip("OpenSSL is not installed");
  const words = ["x509", "-req", "-CA", files.ca, "-CAkey", files.ca.replace(/crt$/, "key"), "-days", "700"];
  const longer = spawnSync("openssl", [...words, "-set_serial", "1"], { input: request.stdout });
  assert.equal(longer.status, 0, String(longer.stderr));
  writeFileSync(files.cert, longer.stdout);
  const gauges = new Map<string, number>();
  const warnings: string[] = [];
  let look = () => {};
  const after = (_delayMs: number, next: () => void) => {
    look = next;
    return () => {};
  };
  const meter = { count: () => {}, time: () => {}, gauge: (name: string, value: number) => gauges.set(name, value) };
  const { expiry: ends } = new Certificate(
    files,
    { after } as Clock,
    { info: () => {}, warn: (line) => warnings.push(line) },
    meter,
  );
  assert.ok(ends.nodeMs > Date.now() + 600 * DAY_MS);
  const seconds = Date.parse(certificatesIn(files.ca)[0]?.validTo ?? "") / 1000;
  assert.deepEqual(Object.fromEntries(gauges), {
    murmur_certificate_expires_seconds: seconds,
    murmur_authority_expires_seconds: seconds,
  });
  rmSync(files.key);
  look();
  assert.deepEqual(warnings.length, 0, "it may just be replaced");
  for (let count = 0; count < 5; count++) look();
  assert.match(warnings.join("\n"), /^missing: \S+n1\.key; .*cannot start again.*$/);
});

test("a company's authority signs, whatever its key, name and key identifier are", async (context) => {
  const openssl = (cwd: string, words: string) => spawnSync("openssl", words.split(" "), { cwd, encoding: "utf8" });
  if (openssl(".", "version").status !== 0) return context.skip("OpenSSL is not installed");
  const authority =
    "req -x509 -new -key ca.key -subj /O=Acme/CN=CA -days 3000 -out ca.crt -addext subjectKeyIdentifier=0102";
  const begun = (key: string, more = "") => {
    const path = written(TOGETHER);
    const folder = join(dirname(path), "tls");
    mkdirSync(folder);
    const root = "req -x509 -newkey ed25519 -nodes -keyout root.key -subj /CN=Root -days 2000 -out root.crt";
    for (const words of [root, key, authority + more]) assert.equal(openssl(folder, words).status, 0, words);
    return { path, folder };
  };
  const keys = [
    "genrsa -out ca.key 2048",
    "ecparam -genkey -name secp384r1 -out ca.key",
    "genpkey -algorithm ed25519 -out ca.key",
  ];
  for (const key of keys) {
    const { path, folder } = begun(key, " -addext authorityKeyIdentifier=none");
    await issue(path);
    assert.equal(openssl(folder, "verify -CAfile ca.crt n1.crt").stdout, "n1.crt: OK\n", key);
    const nameOf = (words: string) =>
      openssl(folder, `x509 -noout -nameopt show_type ${words}`).stdout.replace(/^\w+=/, "");
    assert.equal(nameOf("-in n1.crt -issuer"), nameOf("-in ca.crt -subject"));
  }
  await assert.rejects(
    issue(begun("ecparam -genkey -name secp256k1 -out ca.key", " -addext authorityKeyIdentifier=none").path),
    /is secp256k1, which cannot sign/,
  );
  const { path, folder } = begun(keys[1] as string, " -CA root.crt -CAkey root.key");
  await assert.rejects(issue(path), /has no root: add the certificates/);
  writeFileSync(join(folder, "ca.crt"), readFileSync(join(folder, "root.crt")), { flag: "a" });
  await issue(path);
  await issue(path, "remove-old");
  assert.equal(openssl(folder, "verify -CAfile ca.crt n1.crt").stdout, "n1.crt: OK\n");
});

test("a host that takes the place of a dead one gets its whole folder", async () => {
  const path = written();
  await issue(path);
  writeFileSync(path, readFileSync(path, "utf8").replace("db2", "db9"));
  const { stderr } = await murmurIn(dirname(path), ["certs"]);
  assert.match(stderr, /scp -rp hosts\/db1\/\* db1:murmur\/\n {2}scp -rp hosts\/db9 db9:murmur\n/);
});
