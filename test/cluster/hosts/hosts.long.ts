/** Five hosts with addresses, names and disks of their own, set up as docs/deployment.md says. */
import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, before, describe, test } from "node:test";
import { newAuthority, newNodeCertificate } from "../../../src/cli/setup/certificates.js";
import { CLIENT_LIMITS } from "../../../src/client/limits.js";
import { eventually } from "../../eventually.js";
import { MAIN_FILE } from "../../process-cluster.js";
import type { Question } from "./load.js";
import { HostNetwork, networkTrouble } from "./network.js";

const LOAD_FILE = join(import.meta.dirname, "load.js");
const HOSTS = ["h1", "h2", "h3", "h4", "h5"] as const;
type Host = (typeof HOSTS)[number];
interface Run {
  readonly child: ChildProcess;
  readonly log: string[];
}
const DAY_MS = 86_400_000;
const HAS_HINTS = /"hints": *[1-9]/;

const trouble = networkTrouble();
if (trouble !== undefined) assert.ok(process.env.MURMUR_REQUIRE_ALL !== "1", trouble);

describe("five hosts", { skip: trouble }, () => {
  const folder = mkdtempSync(join(tmpdir(), "murmur-hosts-"));
  /** The operator's folder, and that of each host. */
  const ops = join(folder, "ops");
  const homeOf = (host: Host) => join(folder, host);
  const running = new Map<Host, Run>();
  let lastRun: Run;
  let network: HostNetwork;
  let load: ChildProcess;
  let loadEnded: Promise<never>;

  /** Runs a command of MurmurDB on the operator's machine. */
  async function command(...argv: string[]): Promise<{ code: number | null; out: string }> {
    const child = network.spawn("ops", [process.execPath, MAIN_FILE, ...argv], { cwd: ops, stdio: "pipe" });
    const [out, err] = await Promise.all([
      text(child.stdout as NodeJS.ReadableStream),
      text(child.stderr as NodeJS.ReadableStream),
    ]);
    if (child.exitCode === null) await once(child, "exit");
    return { code: child.exitCode, out: out + err };
  }

  /** Starts a node, and returns its first message: `ready`, or why it cannot run. */
  async function start(host: Host): Promise<{ type?: string; message?: string }> {
    const argv = [process.execPath, MAIN_FILE, "node", `n${HOSTS.indexOf(host) + 1}`];
    const child = network.spawn(host, argv, { cwd: homeOf(host), stdio: ["ignore", "ignore", "pipe", "ipc"] });
    const log: string[] = [];
    child.stderr?.on("data", (chunk) => log.push(String(chunk)));
    lastRun = { child, log };
    running.set(host, lastRun);
    const ended = once(child, "close").then(() => {
      running.delete(host);
      return [{ message: log.join("") }];
    });
    const [message] = await Promise.race([once(child, "message"), ended]);
    return message;
  }

  async function stop(host: Host, signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    const child = running.get(host)?.child;
    if (child === undefined) return;
    child.kill(signal);
    await once(child, "close");
  }

  async function ask<Answer>(question: Question): Promise<Answer> {
    load.send(question);
    const [answer] = await Promise.race([once(load, "message"), loadEnded]);
    return answer;
  }

  const roundsDone = async (more: number) => {
    const { rounds: before } = await ask<{ rounds: number }>({ kind: "rounds" });
    await eventually(
      () => ask<{ rounds: number; faults: string[] }>({ kind: "rounds" }),
      ({ rounds }) => rounds > before + more,
    );
  };

  before(async () => {
    network = HostNetwork.open(["ops", ...HOSTS]);
    mkdirSync(ops);
    const made = await command("init", "--hosts", HOSTS.join(","), "--cluster", "shop");
    const token = /^murmur_\S+$/m.exec(made.out)?.[0];
    assert.ok(token !== undefined, made.out);
    writeFileSync(join(ops, "admin.token"), token, { mode: 0o600 });
    for (const host of HOSTS) {
      renameSync(join(ops, "hosts", host), homeOf(host));
      writeFileSync(join(homeOf(host), "secret"), "known to these five hosts", { mode: 0o600 });
      const file = join(homeOf(host), "cluster.yaml");
      writeFileSync(file, readFileSync(file, "utf8").replace("security:\n", "security:\n  secretFile: ./secret\n"));
    }
    const started = await Promise.all(HOSTS.map(start));
    assert.deepEqual(
      started.map(({ type, message }) => message ?? type),
      HOSTS.map(() => "ready"),
    );
    const argv = [
      LOAD_FILE,
      join(ops, "tls/ca.crt"),
      join(ops, "admin.token"),
      ...HOSTS.map((host) => `https://${host}:8101`),
    ];
    load = network.spawn("ops", [process.execPath, ...argv], { stdio: ["ignore", "inherit", "inherit", "ipc"] });
    loadEnded = once(load, "exit").then(() => assert.fail("the client has ended by itself"));
    loadEnded.catch(() => {});
    // After a second or so the client knows the cluster's clock, and repeats writes that got no answer.
    await roundsDone(1000);
  });

  after(async () => {
    load?.kill("SIGKILL");
    await Promise.all(HOSTS.map((host) => stop(host, "SIGKILL")));
    network.close();
    rmSync(folder, { recursive: true });
  });

  test("without a token a client is refused, and with it the operator sees all nodes", async () => {
    const refused = await command("get", "load", "0-0");
    assert.notEqual(refused.code, 0);
    assert.match(refused.out, /token/);
    const status = await command("status", "--token-file", "admin.token");
    assert.equal(status.code, 0, status.out);
    assert.equal(status.out.match(/^UP /gm)?.length, HOSTS.length, status.out);
    const listed = await command("status", "--token-file", "admin.token", "--node", "https://h2:8101");
    assert.equal(listed.code, 0, "the authority of the cluster file is trusted for a node that it lists");
  });

  test("while one is cut off, all writes succeed elsewhere; when it is back, it has them", async (context) => {
    context.after(() => Promise.all(HOSTS.filter((host) => !running.has(host)).map(start)));
    network.cut("h2");
    await roundsDone(500);
    await eventually(
      () => command("hints", "--json", "--token-file", "admin.token", "--node", "https://h1:8101"),
      ({ out }) => HAS_HINTS.test(out),
    );
    network.mend("h2");
    await roundsDone(100);
    const { faults } = await ask<{ faults: string[] }>({ kind: "end" });
    assert.deepEqual(faults, []);

    // A copy may still wait in a socket for TCP to send it again. It becomes a hint only at the deadline of its write,
    // so until then an empty list of hints does not show that h2 has everything.
    const lastDeadlineMs = performance.now() + CLIENT_LIMITS.timeoutMs;
    await eventually(() => performance.now() > lastDeadlineMs);
    await eventually(
      () => command("hints", "--json", "--token-file", "admin.token"),
      ({ code, out }) => code === 0 && !HAS_HINTS.test(out),
    );

    for (const host of HOSTS) if (host !== "h2") await stop(host, "SIGKILL");
    const { right, unanswered, wrong } = await ask<{ right: number; unanswered: number; wrong: string[] }>({
      kind: "read",
      node: "https://h2:8101",
    });
    assert.deepEqual(wrong, []);
    assert.ok(right > unanswered, `${right} answered, ${unanswered} not`);
  });

  test("one that comes back under another address is found by its name", async () => {
    await stop("h3");
    network.move("h3", "10.77.0.42");
    assert.equal((await start("h3")).type, "ready");
    await eventually(
      () => command("status", "--json", "--token-file", "admin.token"),
      ({ out }) => !/"state": *"(down|suspect)"/.test(out),
    );
  });

  const strangers: [string, (home: string) => Promise<void>, RegExp][] = [
    ["another secret", async (home) => writeFileSync(join(home, "secret"), "a guess of the secret"), /secret/],
    [
      "a certificate of another cluster",
      async (home) => {
        const authority = await newAuthority("other");
        const { cert, key } = await newNodeCertificate(authority, { cluster: "other", id: "n5", hosts: ["h5"] });
        writeFileSync(join(home, "tls/node.crt"), cert);
        writeFileSync(join(home, "tls/node.key"), key);
        appendFileSync(join(home, "tls/ca.crt"), authority.cert);
      },
      /node.crt is not for n5, but for murmur:\/\/other\/n5/,
    ],
    [
      "an old certificate",
      async (home) => {
        const authority = {
          cert: readFileSync(join(ops, "tls/ca.crt"), "utf8"),
          key: readFileSync(join(ops, "tls/ca.key"), "utf8"),
        };
        const names = { cluster: "shop", id: "n5", hosts: ["h5"] };
        const { cert, key } = await newNodeCertificate(authority, names, Date.now() - 4000 * DAY_MS);
        writeFileSync(join(home, "tls/node.crt"), cert);
        writeFileSync(join(home, "tls/node.key"), key);
      },
      /expired/,
    ],
  ];
  for (const [what, change, named] of strangers) {
    test(`a node with ${what} is refused by name`, async () => {
      await stop("h5");
      const backup = join(folder, "h5-backup");
      cpSync(homeOf("h5"), backup, { recursive: true });
      await change(homeOf("h5"));
      await start("h5");
      const { child, log } = lastRun;
      if (child.exitCode === null) await once(child, "close");
      rmSync(homeOf("h5"), { recursive: true });
      renameSync(backup, homeOf("h5"));
      assert.match(log.join(""), named);
      assert.equal((await start("h5")).type, "ready");
    });
  }
});
