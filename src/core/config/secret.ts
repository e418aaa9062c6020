/**
 * The file with the secret of the nodes.
 *
 * Its whole content is the secret. To replace a secret without downtime, a file may have several, one a line, below the
 * line `# several secrets`: the first one is used, and peers may still use the others.
 */

const SECRET_BYTES_MIN = 16;
const SEVERAL = "# several secrets";
const NEWLINE = 10;
const RETURN = 13;

/** The secrets in a file, without the newline that editors add at the end. */
export function secretsIn(bytes: Buffer): Uint8Array[] {
  const [head, ...lines] = bytes.toString("latin1").split(/\r?\n/);
  if (head?.trim() !== SEVERAL) return [withoutNewline(bytes)];
  return lines.filter((line) => line.trim() !== "").map((line) => Buffer.from(line.trim(), "latin1"));
}

/** What is wrong with the secrets of a file, or undefined if they are fine. */
export function secretTrouble(secrets: readonly Uint8Array[]): string | undefined {
  const shortest = Math.min(...secrets.map(({ length }) => length));
  if (secrets.length === 0) return "expected a secret in it, found none";
  if (shortest >= SECRET_BYTES_MIN) return undefined;
  return `expected at least ${SECRET_BYTES_MIN} bytes in it, found ${shortest}; make it longer`;
}

function withoutNewline(bytes: Buffer): Uint8Array {
  const end = bytes.at(-1) === NEWLINE ? (bytes.at(-2) === RETURN ? -2 : -1) : bytes.length;
  return bytes.subarray(0, end);
}
