/**
 * `murmur certs`: makes the missing files of a cluster file that names certificates and tokens, and renews certificates.
 */
import { existsSync, readFileSync } from "node:fs";
import { basename, relative, sep } from "node:path";
import { parseDocument } from "yaml";
import type { TlsFiles } from "../../core/config/cluster.js";
import { isLoopback } from "../../util/network.js";
import { configPath, loadConfig } from "../connection/cluster.js";
import { EXIT, type ExitCode, usage } from "../exit.js";
import { invocation } from "../invocation.js";
import { print, printJson, say, shellWord, shown, table } from "../output/terminal.js";
import { type AuthorityChange, type IssuedFiles, issueFiles } from "./issue.js";
import { keepOutputPrivate } from "./private-files.js";

export interface CertsOptions {
  readonly config?: string;
  readonly newCa?: boolean;
  readonly removeOldCa?: boolean;
  readonly json?: boolean;
}

export async function certs(options: CertsOptions): Promise<ExitCode> {
  const path = configPath(options.config);
  if (path === undefined) throw usage("there is no cluster.yaml here; `murmur init --hosts a,b,c` makes one for hosts");
  const change: AuthorityChange = options.newCa ? "new" : options.removeOldCa ? "remove-old" : undefined;
  expectNames(path);
  const config = loadConfig(path);
  const issued = await issueFiles(config, config.security.tls as TlsFiles, path, change);
  if (issued.token !== undefined) keepOutputPrivate();
  if (options.json) printJson({ file: path, ...issuedJson(issued) });
  else {
    for (const { file, isReplaced } of issued.written) say(`${shown(file)}: ${isReplaced ? "replaced" : "written"}`);
    // A new token is alone on stdout: see `sayToken`.
    const tell = issued.token === undefined ? print : say;
    tell(certificateTable(issued));
    tell(`certificate authority (CA): until ${issued.authorities.join(", the old one until ")}`);
    if (issued.warning !== undefined) say(`warning: ${issued.warning}`);
    if (issued.token !== undefined) sayToken(issued.token);
    sayNext(issued, change);
  }
  return EXIT.ok;
}

/**
 * Refuses a cluster file that names no certificates, and says what to add. The file may be invalid for that reason, so
 * this reads the bare YAML.
 */
function expectNames(path: string): void {
  const document = existsSync(path) ? parseDocument(readFileSync(path, "utf8")) : undefined;
  if (document === undefined || document.errors.length > 0 || document.hasIn(["security", "tls"])) return;
  const nodes: unknown = document.toJS()?.nodes;
  const isLocal = Array.isArray(nodes) && nodes.every((node) => isLoopback(String(node?.host)));
  const files = isLocal ? "{id}" : "node";
  const lines = [
    "security:",
    ...(document.hasIn(["security", "tokensFile"]) ? [] : ["  tokensFile: ./tokens"]),
    `  tls: { ca: ./tls/ca.crt, cert: "./tls/${files}.crt", key: "./tls/${files}.key" }`,
  ];
  const remedy = "Add this, and run the command again (docs/security.md has the steps for a running cluster)";
  throw usage(`${path} names no certificates. ${remedy}:\n\n${lines.join("\n")}`);
}

export function issuedJson({ nodes, authorities, warning, written, token }: IssuedFiles): object {
  return {
    nodes: nodes.map(({ files: { node, tls }, until, change, reason }) => ({
      id: node.id,
      host: node.host,
      cert: tls.cert,
      until,
      change,
      reason,
    })),
    authorities,
    warning,
    written,
    token,
  };
}

function certificateTable({ nodes }: IssuedFiles): string {
  const rows = nodes.map(({ files: { node, tls }, until, change, reason }) => [
    node.id,
    node.host,
    relative("", tls.cert),
    until,
    reason === undefined ? change : `${change}: ${reason}`,
  ]);
  return table([["NODE", "HOST", "CERTIFICATE", "VALID UNTIL", ""], ...rows]);
}

/** The token alone goes to stdout, so that `murmur certs > admin.token` makes a file for `--token-file`. */
export function sayToken(token: string): void {
  const place = invocation().stdout.isTTY ? "here, keep it in a file that only you can read:\n" : "on stdout";
  say(`\nThe first token of an administrator is shown only once: ${place}`);
  print(token);
}

function sayNext({ nodes, written }: IssuedFiles, change: AuthorityChange): void {
  const changed = nodes.filter(({ files: { folder }, change: done }) => {
    const isWritten = written.some(({ file }) => folder !== undefined && file.startsWith(relative("", folder) + sep));
    return folder !== undefined && (done !== "kept" || isWritten);
  });
  if (changed.length > 0) {
    const settings = written.some(({ file }) => basename(file) === "cluster.yaml")
      ? "; new settings in cluster.yaml need one, a new host does not"
      : "";
    say(`\nCopy the files to their hosts. Running nodes read certificates again, without a restart${settings}:\n`);
    for (const { files, change: done } of changed) {
      say(`  ${copyCommand(files.folder as string, files.node.host, done === "made" ? "first" : "renewed")}`);
    }
    say("\nWith the systemd unit, copy them into /etc/murmur instead: docs/deployment.md");
  }
  if (change !== "new") return;
  say("\nNodes and clients must trust both CAs first: give ca.crt to all of them. Then:\n");
  say("  murmur certs                   # certificates of the new CA; copy them too");
  say("  murmur certs --remove-old-ca   # when all hosts have them");
}

/** The first copy makes the folder `murmur`; later ones go into it. */
export function copyCommand(folder: string, host: string, when: "first" | "renewed"): string {
  const source = shellWord(relative("", folder).replaceAll(sep, "/"));
  const target = (place: string) => (host.includes(":") ? `'[${host}]:${place}'` : `${host}:${place}`);
  return when === "first" ? `scp -rp ${source} ${target("murmur")}` : `scp -rp ${source}/* ${target("murmur/")}`;
}
