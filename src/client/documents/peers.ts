/**
 * The versions of other libraries that the adapters were run with. They depend on details of those libraries, so another version
 * gets a warning. It is not refused, since it may well work.
 */
import peerVersion from "./peer-version.cjs";

const TESTED = {
  yjs: ["13.6"],
  "y-protocols": ["1"],
  "@hocuspocus/server": ["3", "4"],
  sharedb: ["5", "6", "7"],
} as const;

const warned = new Set<string>();

/** Warns if this version of a peer dependency was not tested, once for each version. */
export function warnIfUntested(name: keyof typeof TESTED, version: string | undefined = peerVersion(name)): void {
  if (version === undefined || TESTED[name].some((tested) => version.startsWith(`${tested}.`))) return;
  const message =
    `murmurdb has not been run with ${name} ${version}, only with ${TESTED[name].join(", ")}. ` +
    `Check that your documents are stored, or install ${name}@${TESTED[name].at(-1)}`;
  if (!warned.has(message)) process.emitWarning(message, "MurmurWarning");
  warned.add(message);
}
