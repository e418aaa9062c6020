/**
 * `murmur init --hosts a,b,c`: writes all files of a new cluster on several hosts into the current folder.
 */
import { existsSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { stringify } from "yaml";
import { mistakeLine, parseClusterFile } from "../../cluster-file/cluster-file.js";
import { defaultReplication } from "../../cluster-file/rules.js";
import type { TlsFiles } from "../../core/config/cluster.js";
import { projectAt } from "../connection/project.js";
import { BACKUP_TOKEN_FILE } from "../connection/token.js";
import { EXIT, type ExitCode, usage } from "../exit.js";
import { printJson, say, shown } from "../output/terminal.js";
import { copyCommand, issuedJson, sayToken } from "./certs.js";
import { HOSTS } from "./host-folders.js";
import { type IssuedFiles, issueFiles } from "./issue.js";
import { keepOutputPrivate } from "./private-files.js";

export interface InitHostsOptions {
  readonly hosts: string;
  readonly cluster?: string;
  readonly json?: boolean;
}

const FILE = "cluster.yaml";
/** Each host has only one node, so all can have the same ports. */
const PORTS = "http: 8101, peer: 9101";

export async function initHosts(options: InitHostsOptions): Promise<ExitCode> {
  const hosts = options.hosts.split(",").map((host) => host.trim().replace(/^\[(.*)\]$/, "$1"));
  const twice = hosts.find((host, index) => hosts.indexOf(host) !== index);
  if (twice !== undefined) throw usage(`--hosts names ${shown(twice)} twice; each host has one node`);
  const existing = [FILE, "tokens", BACKUP_TOKEN_FILE, "tls", HOSTS].find((name) => existsSync(name));
  if (existing !== undefined) {
    const remedy = "`murmur certs` makes what a cluster.yaml lacks; for a new cluster, use an empty folder";
    throw usage(`there is a ${existing} in this folder already, and nothing was written; ${remedy}`);
  }
  const name = options.cluster ?? projectAt(process.cwd()).name;
  const text = clusterText(name, hosts);
  const config = parseClusterFile(text, resolve(FILE));
  if (Array.isArray(config)) {
    const sentences = config.map((mistake) => mistakeLine(mistake).replace(/^.*?:\d+:\d+: /, ""));
    throw usage(`nothing was written:\n${sentences.join("\n")}`);
  }
  writeFileSync(FILE, text, { flag: "wx", mode: 0o600 });
  const issued = await issueFiles(config, config.security.tls as TlsFiles, FILE, undefined);
  keepOutputPrivate();
  if (options.json) printJson({ file: FILE, cluster: name, ...issuedJson(issued) });
  else tell(name, issued);
  return EXIT.ok;
}

function clusterText(cluster: string, hosts: readonly string[]): string {
  const nodes = hosts.map((host, index) => `  - { id: n${index + 1}, host: ${stringify(host).trim()}, ${PORTS} }\n`);
  return `# A cluster on several hosts. hosts/ has a directory for each of them, with a copy of this file.
# After a change here, \`murmur certs\` updates the copies, and \`murmur config check\` validates the file.
# All settings are listed in docs/reference/configuration.md of the package.

cluster: ${stringify(cluster).trim()}
replication: ${defaultReplication(hosts.length)}                # the replication factor N: how many nodes store each key

# host: the name or address that clients and other nodes connect to.
# http: the port for clients. peer: the port for other nodes.
# rack (optional): a group of hosts that may fail together. The replicas of a key are placed in different racks.
nodes:
${nodes.join("")}
security:
  tokensFile: ./tokens        # the initial access tokens; \`murmur token create\` adds more
  tls: { ca: ./tls/ca.crt, cert: ./tls/node.crt, key: ./tls/node.key }

# A bucket that is not declared here holds registers: the last write wins.
# To give a bucket another type, declare it before its first write.
buckets:
  redis: { type: redis }      # for merged keys of Redis clients (docs/redis.md)
  # carts: { type: siblings }
  # visits: { type: counter }

# This line makes the cluster behave as one Redis server, as locks, rate limiters and most frameworks need (docs/redis.md).
# Without it keys are merged, and live in another bucket. So choose before Redis clients write their first key.
redis: { keys: exact }
`;
}

function tell(cluster: string, { nodes, token, authorities }: IssuedFiles): void {
  const [until] = nodes.map((node) => node.until);
  say(`The cluster ${shown(cluster)}: cluster.yaml, tokens, and a folder in hosts/ for each of ${nodes.length} hosts.`);
  say(
    `Its certificate authority (tls/ca.key, valid until ${authorities[0]}) stays here; keep a copy of it in a safe place.`,
  );
  say(`The certificates of the nodes are valid until ${until}; \`murmur certs\` renews them.`);
  sayToken(token as string);
  say("\nCopy the folders to their hosts:\n");
  for (const { files } of nodes) say(`  ${copyCommand(files.folder as string, files.node.host, "first")}`);
  say("\nStart each node on its host, in the folder murmur (as a service: docs/deployment.md):\n");
  for (const { files } of nodes) say(`  murmur node ${files.node.id}     # on ${files.node.host}`);
  say("\nCheck, with the token in the file admin.token:\n");
  say("  murmur status --token-file admin.token");
}
