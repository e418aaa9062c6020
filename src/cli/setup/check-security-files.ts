/**
 * What `murmur config check` and `murmur node` say of the certificates and tokens that a cluster file names.
 */
import type { X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { type ConfigMistake, mistakesAt, type Path } from "../../cluster-file/cluster-file.js";
import { type ClusterConfig, nodeUri, tlsFilesOf } from "../../core/config/cluster.js";
import { readSecret } from "../../machine/system/secret-files.js";
import { dayOf, expiryOf, isIssuer, readTlsFiles } from "../../machine/system/tls.js";
import { parseTokens } from "../../server/edge/tokens.js";
import type { ConfigWarning } from "../config/warnings.js";
import { shown } from "../output/terminal.js";
import { caExpiryOf, caExpiryWarning, certificatesIn, expiresSoon, troubleOf, urisOf } from "./certificate-facts.js";
import { commonFiles, type NodeFiles, namesOf, nodeFilesOf } from "./host-folders.js";

const REMEDY = "`murmur certs` makes what is missing";

/** The mistakes in certificates and tokens with which a node would not start, or would be refused by the others. */
export async function fileMistakes(config: ClusterConfig, path: string): Promise<ConfigMistake[]> {
  const { tokensFile, tls } = config.security;
  const troubles: { at: Path; sentence: string }[] = [];
  const tokens = tokensFile === undefined ? undefined : tokensTrouble(tokensFile);
  if (tokens !== undefined) troubles.push({ at: ["security", "tokensFile"], sentence: tokens });
  for (const { node, tls: files } of tls === undefined ? [] : nodeFilesOf(config, tls, path)) {
    const trouble = await troubleOf(files, namesOf(config, node));
    if (trouble !== undefined) {
      troubles.push({
        at: ["security", "tls"],
        sentence: `${node.id} cannot use its certificate: ${withRemedy(trouble)}`,
      });
    }
  }
  return troubles.length === 0 ? [] : mistakesAt(path, () => troubles);
}

/**
 * Why a node cannot start with the certificate that it finds: a file is missing, it was started in the wrong folder, or
 * on the host of another node. Undefined: none of these. All else is told by the node itself.
 */
export function startTrouble(config: ClusterConfig, id: string, path: string): string | undefined {
  const { tls } = config.security;
  if (tls === undefined) return undefined;
  const { ca, cert, key } = tlsFilesOf(tls, id);
  const name = shown(relative("", cert));
  if (!existsSync(cert)) {
    const { folder, node } = nodeFilesOf(config, tls, path).find((files) => files.node.id === id) ?? {};
    if (folder === undefined || node === undefined || !existsSync(folder)) return `${name} is missing; ${REMEDY}`;
    const remedy = `copy that folder to ${node.host}, and run \`murmur node ${id}\` in it`;
    return `${name} is missing: the files of ${id} are in ${shown(relative("", folder))}; ${remedy}`;
  }
  const missing = [ca, key].find((file) => !existsSync(file));
  if (missing !== undefined) return `${shown(relative("", missing))} is missing; ${REMEDY}`;
  const uris = certificatesIn(cert).flatMap(urisOf);
  if (uris.length === 0 || uris.includes(nodeUri(config.cluster, id))) return undefined;
  const others = config.nodes.filter((node) => uris.includes(nodeUri(config.cluster, node.id)));
  const remedy = others.map((node) => `; this is the host of ${node.id}: \`murmur node ${node.id}\``);
  return `${name} is not for ${id}, but for ${uris.map(shown).join(", ")}${remedy.join("")}`;
}

/** Some troubles name their own command already. */
function withRemedy(trouble: string): string {
  return trouble.includes("`") ? trouble : `${trouble}; ${REMEDY}`;
}

function tokensTrouble(file: string): string | undefined {
  if (!existsSync(file)) return `${shown(relative("", file))} is missing; ${REMEDY}`;
  try {
    parseTokens(readSecret(file).toString(), file);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

export function fileWarnings(config: ClusterConfig, path: string): ConfigWarning[] {
  const { tls } = config.security;
  if (tls === undefined) return [];
  const places = nodeFilesOf(config, tls, path);
  const home = dirname(path);
  const isOld = (folder: string, file: string) => {
    const copy = join(folder, file === basename(path) ? "cluster.yaml" : file);
    return !existsSync(copy) || !readFileSync(copy).equals(readFileSync(join(home, file)));
  };
  const outdated = places.flatMap(({ folder }) =>
    folder !== undefined && commonFiles(config, path).some((file) => isOld(folder, file)) ? relative("", folder) : [],
  );
  return [
    ...expiryWarnings(places).map((sentence) => ({ keys: ["security.tls"], sentence })),
    ...(outdated.length === 0
      ? []
      : [
          {
            keys: ["hosts"],
            sentence: `${outdated.join(", ")}: the files differ from those here; \`murmur certs\` copies them`,
          },
        ]),
  ];
}

/**
 * Warns of certificates that expire soon. One that expires with its CA cannot be renewed before there is a later CA.
 */
function expiryWarnings(places: readonly NodeFiles[]): string[] {
  const sentences = new Set<string>();
  const renewable = places.flatMap(({ node, tls }) => {
    const { nodeMs, authorityMs = Number.POSITIVE_INFINITY } = expiryOf(readTlsFiles(tls));
    const endMs = Math.min(nodeMs, authorityMs);
    if (!expiresSoon(endMs)) return [];
    // After `--new-ca` the first authority of the file is a later one, which has not signed this certificate.
    const trusted = certificatesIn(tls.ca);
    const [first] = trusted as [X509Certificate];
    const above = [...certificatesIn(tls.cert), ...trusted.slice(1)];
    const isReplaced = !expiresSoon(caExpiryOf(first, trusted)) && !above.some((each) => isIssuer(first, each));
    if (!expiresSoon(authorityMs) || isReplaced) return `${node.id} until ${dayOf(endMs)}`;
    sentences.add(caExpiryWarning(authorityMs));
    return [];
  });
  if (renewable.length > 0)
    sentences.add(`certificates expire soon: ${renewable.join(", ")}; \`murmur certs\` renews them`);
  return [...sentences];
}
