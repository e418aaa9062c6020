/** The files in deploy/ are valid, fit together, and agree with the commands, ports and limits that they use. */

import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { parse, parseAllDocuments } from "yaml";
import { EXIT } from "../src/cli/exit.js";
import { buildProgram } from "../src/cli/program.js";
import { parseClusterFile } from "../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../src/core/config/cluster.js";
import { DEFAULT_LIMITS } from "../src/core/config/limits.js";
import { murmur, temporaryFolder } from "./cli/harness.js";
import { pageText, ROOT } from "./pages.js";
import { POSIX } from "./posix.js";

/** A node ends at the latest this long after it was told to stop. */
const STOP_SECONDS = (DEFAULT_LIMITS.drainMsMax + 2000) / 1000;

/** Fails unless the command and its options exist. */
function expectCommand([name, ...words]: readonly string[]): void {
  const command = buildProgram({ exitCode: EXIT.ok, json: false }).commands.find((each) => each.name() === name);
  assert.ok(command, `murmur ${name}`);
  const options = words.filter((word) => word.startsWith("--"));
  const known = command.options.map(({ long }) => long as string);
  assert.deepEqual(
    options.filter((option) => !known.includes(option)),
    [],
    `options of murmur ${name}`,
  );
}

test("the image: its files, its health check and its ports", () => {
  const text = pageText("deploy/docker/Dockerfile");
  const [, health = ""] = /node_modules\/murmurdb\/(deploy[^"]+)"/.exec(text) ?? [];
  assert.match(pageText(health), /\/health\/live/);
  assert.match(text, /^EXPOSE 8101 9101$/m);
  assert.match(text, /^USER node$/m);
  const { files } = JSON.parse(pageText("package.json")) as { files: readonly string[] };
  assert.ok(files.includes("deploy"), "npm packs the files that the image needs");
});

test("compose.yaml: a service for each node, with the folder that `murmur init --hosts` makes", () => {
  const text = pageText("deploy/docker/compose.yaml");
  const { services, volumes } = parse(text, { merge: true });
  const [, hosts = ""] = /murmur init --hosts (\S+)/.exec(text) ?? [];
  assert.deepEqual(Object.keys(services), hosts.split(","));
  assert.deepEqual(Object.keys(volumes), hosts.split(","));
  for (const [name, service] of Object.entries<Record<string, string>>(services)) {
    expectCommand(service.command?.split(" ") ?? []);
    assert.equal(service.command, `node ${name} --data /data`);
    assert.deepEqual(service.volumes, [`./hosts/${name}:/etc/murmur:ro`, `${name}:/data`]);
    assert.equal(service.restart, "unless-stopped", "on-failure leaves a node down after a reboot");
    assert.ok(Number.parseInt(service.stop_grace_period as string, 10) > STOP_SECONDS);
  }
});

test("the unit of systemd is valid, and gives a node time to stop", (context) => {
  const text = pageText("deploy/systemd/murmur@.service");
  const [, command = ""] = /^ExecStart=\/usr\/bin\/env murmur (.*)$/m.exec(text) ?? [];
  expectCommand(command.split(" "));
  assert.ok(Number(/^TimeoutStopSec=(\d+)s$/m.exec(text)?.[1]) > STOP_SECONDS);
  assert.match(text, new RegExp(`^RestartPreventExitStatus=${EXIT.usage}$`, "m"));
  const path = fileURLToPath(new URL("deploy/systemd/murmur@.service", ROOT));
  const { error, status, stderr } = spawnSync("systemd-analyze", ["verify", path], { encoding: "utf8" });
  if (error !== undefined) return context.skip("systemd is not installed");
  assert.deepEqual([status, stderr], [0, ""]);
});

test("Kubernetes: the pods are the nodes of the cluster file, and find each other before they are ready", () => {
  const cluster = parseClusterFile(pageText("deploy/kubernetes/cluster.yaml"), "cluster.yaml") as ClusterConfig;
  assert.equal(cluster.redis?.isExact, true);
  const objects = parseAllDocuments(pageText("deploy/kubernetes/murmur.yaml")).map((document) => document.toJS());
  const set = objects.find(({ kind }) => kind === "StatefulSet");
  const headless = objects.find(({ spec }) => spec.clusterIP === "None");
  const { replicas, serviceName, podManagementPolicy, template } = set.spec;
  assert.deepEqual([headless.metadata.name, headless.spec.publishNotReadyAddresses], [serviceName, true]);
  assert.equal(podManagementPolicy, "Parallel");
  const pods = Array.from({ length: replicas }, (_, index) => `${set.metadata.name}-${index}`);
  assert.deepEqual(
    cluster.nodes.map(({ id, host, http, peer }) => [id, host, http, peer]),
    pods.map((pod) => [pod, `${pod}.${serviceName}`, 8101, 9101]),
  );
  for (const { spec, metadata } of objects) {
    const selector = spec.selector.matchLabels ?? spec.selector;
    assert.deepEqual(selector, template.metadata.labels, `${metadata.name} selects the pods`);
  }
  const [container] = template.spec.containers;
  expectCommand(container.args);
  const probes = [container.startupProbe, container.livenessProbe, container.readinessProbe];
  assert.deepEqual(
    probes.map(({ httpGet }) => [httpGet.path, httpGet.scheme]),
    ["live", "live", "serving"].map((name) => [`/health/${name}`, "HTTPS"]),
  );
  const [, waits] = /timeout (\d+) /.exec(container.lifecycle.preStop.exec.command.at(-1)) ?? [];
  assert.ok(template.spec.terminationGracePeriodSeconds > Number(waits) + STOP_SECONDS);
});

test("Kubernetes: each port of a service names its protocol, so that a mesh takes none for plain HTTP", () => {
  const objects = parseAllDocuments(pageText("deploy/kubernetes/murmur.yaml")).map((document) => document.toJS());
  const ports = objects.filter(({ kind }) => kind === "Service").flatMap(({ spec }) => spec.ports);
  assert.ok(parse(pageText("deploy/kubernetes/cluster.yaml")).security.tls);
  assert.deepEqual(
    ports.map(({ port, appProtocol }) => `${port} ${appProtocol}`),
    ["8101 https", "9101 tcp", "8101 https"],
  );
});

test("Kubernetes: the Secret has each file that the cluster file names, and not the key of the authority", () => {
  const { secretGenerator } = parse(pageText("deploy/kubernetes/kustomization.yaml"));
  const { nodes } = parse(pageText("deploy/kubernetes/cluster.yaml"));
  const own = nodes.flatMap(({ id }: { id: string }) => [`${id}.crt`, `${id}.key`]);
  assert.deepEqual(secretGenerator[0].files, ["cluster.yaml", "tokens", "metrics.token", "ca.crt", ...own]);
});

test("Kubernetes: the image has this version, so that no restart upgrades a node", () => {
  const { images } = parse(pageText("deploy/kubernetes/kustomization.yaml"));
  assert.equal(images[0].newTag, JSON.parse(pageText("package.json")).version);
});

test("Kubernetes: only a component requires a machine for each pod, so that running installations still apply", () => {
  const objects = parseAllDocuments(pageText("deploy/kubernetes/murmur.yaml")).map((document) => document.toJS());
  const { template } = objects.find(({ kind }) => kind === "StatefulSet").spec;
  assert.equal(template.spec.affinity, undefined);
  assert.deepEqual(parse(pageText("deploy/kubernetes/kustomization.yaml")).components, []);

  const [{ patch }] = parse(pageText("deploy/kubernetes/own-machines/kustomization.yaml")).patches;
  const { podAntiAffinity } = parse(patch).spec.template.spec.affinity;
  assert.deepEqual(podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution, [
    { topologyKey: "kubernetes.io/hostname", labelSelector: { matchLabels: template.metadata.labels } },
  ]);
});

test("the overlays give all nodes one volume, at the folder that their line for the cluster file names", () => {
  const folderIn = (path: string) => parse(/archive: \{.*\}/.exec(pageText(path))?.[0] ?? "").archive.folder;
  const folder = folderIn("deploy/docker/compose.archive.yaml");
  const { services: all, volumes } = parse(pageText("deploy/docker/compose.archive.yaml"));
  const { "archive-init": _, ...services } = all;
  const depends_on = { "archive-init": { condition: "service_completed_successfully" } };
  assert.deepEqual(Object.keys(services), Object.keys(parse(pageText("deploy/docker/compose.yaml")).services));
  for (const service of Object.values(services))
    assert.deepEqual(service, { volumes: [`archive:${folder}`], depends_on });
  assert.deepEqual(Object.keys(volumes), ["archive"]);
  assert.match(pageText("deploy/docker/Dockerfile"), new RegExp(`^RUN mkdir .*--mode=1777 .*${folder}$`, "m"));

  const claim = parse(pageText("deploy/kubernetes/archive/volume.yaml"));
  const [{ patch }] = parse(pageText("deploy/kubernetes/archive/kustomization.yaml")).patches;
  const pod = parse(patch).spec.template.spec;
  assert.equal(folderIn("deploy/kubernetes/cluster.yaml"), folder);
  assert.deepEqual(pod.containers, [{ name: "murmur", volumeMounts: [{ name: "archive", mountPath: folder }] }]);
  assert.deepEqual(pod.volumes, [{ name: "archive", persistentVolumeClaim: { claimName: claim.metadata.name } }]);
  assert.deepEqual(claim.spec.accessModes, ["ReadWriteMany"]);
});

test("the overlays create the archive of a new cluster, and leave that of a cluster with data alone", async () => {
  const service = parse(pageText("deploy/docker/compose.archive.yaml")).services["archive-init"];
  const { n1 } = parse(pageText("deploy/docker/compose.yaml"), { merge: true }).services;
  assert.deepEqual([service.image, service.user], [n1.image, n1.user]);
  assert.deepEqual(service.volumes, [...n1.volumes, "archive:/backup/archive"]);

  const [{ patch }] = parse(pageText("deploy/kubernetes/archive/kustomization.yaml")).patches;
  const [container] = parse(patch).spec.template.spec.initContainers;
  const mounts = container.volumeMounts.map(({ mountPath }: { mountPath: string }) => mountPath);
  assert.deepEqual(mounts, ["/data", "/etc/murmur", "/backup/archive"]);

  for (const words of [service.command.split(" "), container.args] as string[][]) {
    const folder = temporaryFolder();
    const [file, data, archive] = ["cluster.yaml", "data", "archive"].map((name) => join(folder, name)) as [
      string,
      string,
      string,
    ];
    writeFileSync(
      file,
      "cluster: shop\nnodes: [{ id: n1, host: 127.0.0.1, http: 1, peer: 2 }]\narchive: { folder: archive }",
    );
    const run = async () => (await murmur(words.with(words.indexOf("/data"), data), "", { MURMUR_CONFIG: file })).code;
    assert.deepEqual([await run(), readdirSync(archive)], [0, [".murmur-archive"]]);

    rmSync(archive, { recursive: true });
    mkdirSync(join(data, "n1"), { recursive: true });
    writeFileSync(join(data, "n1", "store.db"), "");
    assert.deepEqual([await run(), existsSync(archive)], [0, false]);
  }
});

test("the unit of systemd comes after the archive's volume, and starts without it", () => {
  const text = pageText("deploy/systemd/murmur@.service");
  assert.match(text, /^After=remote-fs.target .*backup-archive.mount$/m);
  assert.doesNotMatch(text, /^(Requires|BindsTo)/m);
  assert.doesNotMatch(text, /^\w+=.*\/backup/m, "systemd resolves each path before it starts the node");
  assert.match(text, /^ProtectSystem=full$/m, "with strict, the archive would be read-only");
});

test("the health check of the image finds a node that listens on one address alone", async (context) => {
  if (process.platform !== "linux") return context.skip("only Linux has 127.0.0.2");
  const server = createServer((_request, response) => response.end()).listen(0, "127.0.0.2");
  context.after(() => server.close());
  await once(server, "listening");
  const file = join(temporaryFolder(), "cluster.yaml");
  const env = { MURMUR_CONFIG: file, MURMUR_HTTP_PORT: String((server.address() as AddressInfo).port) };
  const isHealthy = (nodes: string) => {
    writeFileSync(file, `nodes: [${nodes}]`);
    const check = fileURLToPath(new URL("deploy/docker/health.mjs", ROOT));
    return new Promise((resolve) => execFile(process.execPath, [check], { env }, (error) => resolve(error === null)));
  };
  assert.equal(await isHealthy("{ host: 127.0.0.3 }, { host: 127.0.0.2 }"), true);
  assert.equal(await isHealthy("{ host: 127.0.0.3 }"), false);
});

test("Kubernetes: git takes no key and no token after the steps, also without the .gitignore that npm drops", async (context) => {
  if (spawnSync("git", ["--version"]).status !== 0) {
    assert.ok(process.env.MURMUR_REQUIRE_ALL !== "1", "git is not installed");
    return context.skip("git is not installed");
  }
  const folder = temporaryFolder();
  cpSync(new URL("deploy/kubernetes", ROOT), folder, { recursive: true });
  rmSync(join(folder, ".gitignore"));
  const { code, stdout, stderr } = await murmur(["certs", "--config", join(folder, "cluster.yaml")]);
  assert.equal(code, 0, stderr);
  writeFileSync(join(folder, "metrics.token"), stdout);
  const git = (...words: string[]) => spawnSync("git", words, { cwd: folder, encoding: "utf8" }).stdout;
  git("init");
  const taken = git("ls-files", "--others", "--exclude-standard").split("\n");
  assert.deepEqual(
    taken.filter((name) => /\.key$|token/.test(name)),
    [],
  );
  assert.ok(taken.includes("cluster.yaml") && taken.includes("ca.crt"));
});

/** Runs restart.sh with a kubectl that has the pods `a` and `b`, and runs the shell code `exec` in place of a command. */
function restartWith(exec: string) {
  const folder = temporaryFolder();
  const kubectl = `echo "$*" >> calls\ncase $1 in get) echo a b ;; exec) ${exec} ;; esac`;
  writeFileSync(join(folder, "kubectl"), `#!/bin/sh\n${kubectl}\n`, { mode: 0o755 });
  // The script may wait once.
  writeFileSync(join(folder, "sleep"), "#!/bin/sh\n[ ! -e slept ] && touch slept\n", { mode: 0o755 });
  const script = fileURLToPath(new URL("deploy/kubernetes/restart.sh", ROOT));
  const env = { PATH: `${folder}:${process.env.PATH}` };
  const { status, stderr } = spawnSync("sh", [script], { cwd: folder, env, encoding: "utf8" });
  return { status, stderr, calls: readFileSync(join(folder, "calls"), "utf8") };
}

test("Kubernetes: restart.sh ends before it stops the last pod that serves a bucket", POSIX, () => {
  const refusal = "no: no node would serve the bucket carts without b";
  const { status, stderr, calls } = restartWith(`[ "$6" = a ] || ! echo "${refusal}"`);
  assert.deepEqual(
    [status, stderr, calls.match(/exec \S+|delete pod \w/g)],
    [1, `${refusal}\nb was not restarted\n`, ["exec statefulset/murmur", "delete pod a", "exec pod/a"]],
  );
});

test("Kubernetes: no rollout stops pods; restart.sh stops each when it may, and waits until it is back", POSIX, () => {
  assert.match(pageText("deploy/kubernetes/murmur.yaml"), /^ {2}updateStrategy: \{ type: OnDelete \}$/m);
  // The first ok-to-stop says no.
  const { status, calls } = restartWith("[ -e asked ] || ! touch asked");
  assert.deepEqual(
    [status, calls.match(/ok-to-stop \w|delete pod \w|Ready pod\/\w/g)],
    [0, ["ok-to-stop a", "ok-to-stop a", "delete pod a", "Ready pod/a", "ok-to-stop b", "delete pod b", "Ready pod/b"]],
  );
  expectCommand(/murmur (ok-to-stop.*)/.exec(calls)?.[1]?.split(" ") ?? []);
});

test("Kubernetes: commands in a pod have a folder for temporary files, although its root is read-only", () => {
  const objects = parseAllDocuments(pageText("deploy/kubernetes/murmur.yaml")).map((document) => document.toJS());
  const { containers, volumes } = objects.find(({ kind }) => kind === "StatefulSet").spec.template.spec;
  const mount = containers[0].volumeMounts.find(({ mountPath }: { mountPath: string }) => mountPath === "/tmp");
  assert.ok(mount !== undefined && !mount.readOnly);
  assert.ok(volumes.find(({ name }: { name: string }) => name === mount.name).emptyDir);
});

test("the image is not built from the package files of several releases", POSIX, () => {
  const [, check = ""] = /^RUN (set -- (?:.*\\\n)*.*)/m.exec(pageText("deploy/docker/Dockerfile")) ?? [];
  const folder = temporaryFolder();
  const checkWith = (file: string) => {
    writeFileSync(join(folder, file), "");
    return spawnSync("sh", ["-c", check], { cwd: folder, encoding: "utf8" });
  };
  assert.equal(checkWith("murmurdb-0.4.0.tgz").status, 0);

  const { status, stderr } = checkWith("murmurdb-0.5.0.tgz");
  assert.equal(status, 1);
  assert.match(stderr, /murmurdb-0.4.0.tgz murmurdb-0.5.0.tgz.*npm pack/);
});

test("the timer backs up the data of the node's unit, at the same moment on all hosts", (context) => {
  const units = ["deploy/systemd/murmur-backup.service", "deploy/systemd/murmur-backup.timer"];
  const [service = "", timer = ""] = units.map((unit) => pageText(unit));
  expectCommand(/^ExecStart=\/usr\/bin\/env murmur (backup .*)$/m.exec(service)?.[1]?.split(" ") ?? []);
  assert.match(service, /^ExecStart=.* --together /m);
  const shared = /^User=.*|--(?:config|data) \S+/gm;
  assert.deepEqual(service.match(shared), pageText("deploy/systemd/murmur@.service").match(shared));
  assert.match(timer, /^OnCalendar=.* UTC$/m);
  assert.doesNotMatch(timer, /^Persistent=/m, "a backup that catches up runs alone");
  assert.ok(Number(/^AccuracySec=(\d+)s$/m.exec(timer)?.[1]) * 1000 < DEFAULT_LIMITS.backupHoldMsMax);

  const paths = units.map((unit) => fileURLToPath(new URL(unit, ROOT)));
  const { error, status, stderr } = spawnSync("systemd-analyze", ["verify", ...paths], { encoding: "utf8" });
  if (error !== undefined) return context.skip("systemd is not installed");
  assert.deepEqual([status, stderr], [0, ""]);
});

test("Grafana: with All chosen, no panel shows other programs", () => {
  const { templating, panels } = JSON.parse(pageText("monitoring/grafana.json"));
  for (const name of ["job", "instance"]) {
    const variable = templating.list.find((each: { name: string }) => each.name === name);
    assert.match(variable.query.query, /^label_values\(murmur_/);
    assert.equal(variable.allValue, undefined, `All of ${name} stands for the values that its query has found`);
  }
  for (const { title, targets = [] } of panels) {
    for (const { expr } of targets) assert.match(expr, /job=~"\$job", instance=~"\$instance"/, title);
  }
});

test("Grafana: the delay of the event loop is shown without the interval at which it is sampled", () => {
  assert.match(pageText("monitoring/grafana.json"), /clamp_min\(nodejs_eventloop_lag_p99_seconds\{.*\} - 0\.01, 0\)/);
});

test("the workflow fails if `npm ci` has corrected the lock file", () => {
  const { steps } = parse(pageText(".github/workflows/test.yml")).jobs.test;
  const commands = steps.flatMap(({ run }: { run?: string }) => run ?? []);
  assert.deepEqual(commands, ["npm ci", "git diff --exit-code -- package-lock.json", "npm test -- --all"]);
});
