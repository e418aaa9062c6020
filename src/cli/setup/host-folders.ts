/**
 * Where the files of each node are, seen from the cluster file.
 *
 * On the operator's machine there is a folder for each host, which is copied to that host as it is:
 *
 *     cluster.yaml  tokens  backup.token  tls/ca.crt  tls/ca.key          the operator's own
 *     hosts/a/      cluster.yaml  tokens  backup.token  tls/ca.crt  tls/node.crt  tls/node.key
 *
 * If the paths in `security.tls` have `{id}`, no such folders are needed: the files of all nodes are beside each other.
 */
import { existsSync } from "node:fs";
import { dirname, isAbsolute, join, relative, resolve, sep } from "node:path";
import { type ClusterConfig, type NodeConfig, nodeUri, type TlsFiles, tlsFilesOf } from "../../core/config/cluster.js";
import { BACKUP_TOKEN_FILE } from "../connection/token.js";
import { usage } from "../exit.js";
import { certificatesIn, type NodeNames, urisOf } from "./certificate-facts.js";

export const HOSTS = "hosts";

export interface NodeFiles {
  readonly node: NodeConfig;
  /** The folder for the node's host, or undefined if its files are where the cluster file names them. */
  readonly folder: string | undefined;
  /** The paths of the node's TLS files, relative to the current folder. */
  readonly tls: TlsFiles;
}

/** The files of all nodes; on a host itself only those of its node. */
export function nodeFilesOf(config: ClusterConfig, tls: TlsFiles, path: string): NodeFiles[] {
  const { nodes, cluster } = config;
  const home = resolve(dirname(path));
  const near: TlsFiles = { ca: relative("", tls.ca), cert: relative("", tls.cert), key: relative("", tls.key) };
  if (tls.cert.includes("{id}") && tls.key.includes("{id}")) {
    return nodes.map((node) => ({ node, folder: undefined, tls: tlsFilesOf(near, node.id) }));
  }
  if (!existsSync(join(home, HOSTS)) && existsSync(tls.cert)) {
    const uris = certificatesIn(tls.cert).flatMap(urisOf);
    const node = nodes.find(({ id }) => uris.includes(nodeUri(cluster, id))) ?? (nodes[0] as NodeConfig);
    return [{ node, folder: undefined, tls: near }];
  }
  const hosts = nodes.map(({ host }) => host);
  const twice = nodes.find(({ host }, index) => hosts.indexOf(host) !== index);
  if (twice !== undefined) {
    throw usage(
      `several nodes are on ${twice.host}: write {id} into the paths of security.tls, as in "./tls/{id}.crt"`,
    );
  }
  return nodes.map((node) => {
    const folder = join(home, HOSTS, node.host.replaceAll(":", "-"));
    const within = (file: string) => join(relative("", folder), insideOf(home, file));
    return { node, folder, tls: { ca: within(tls.ca), cert: within(tls.cert), key: within(tls.key) } };
  });
}

/** The path from `home`. A file elsewhere cannot be put into the folder of a host. */
function insideOf(home: string, file: string): string {
  const path = relative(home, file);
  if (isInside(path)) return path;
  throw usage(`${file} is not in the folder of the cluster file: name it as in ./tls/node.crt, or write {id} into it`);
}

function isInside(path: string): boolean {
  return path !== ".." && !path.startsWith(`..${sep}`) && !isAbsolute(path);
}

/** The files that all hosts have, as paths from the cluster file. Files elsewhere are not ours to copy. */
export function commonFiles(config: ClusterConfig, path: string): string[] {
  const { security, buckets, defaults } = config;
  const merges = [defaults, ...buckets.values()].map(({ mergeFile }) => mergeFile);
  const backupToken = [join(dirname(path), BACKUP_TOKEN_FILE)].find((file) => existsSync(file));
  const named = [path, security.tls?.ca, security.tokensFile, security.secretFile, backupToken, ...merges];
  const paths = named.flatMap((file) => (file === undefined ? [] : relative(resolve(dirname(path)), resolve(file))));
  return [...new Set(paths)].filter(isInside);
}

/** The names that a node's certificate must have: also those that clients may use in the header `Host`. */
export function namesOf({ cluster, security }: ClusterConfig, { id, host }: NodeConfig): NodeNames {
  return { cluster, id, hosts: [...new Set([host, ...security.allowedHosts])] };
}
