/**
 * The members of a set or sorted set as one text, in which they wait until a command has read all its keys. As separate
 * texts in pairs they would take about ten times their bytes.
 *
 * Each member has the length of its name in three characters, the length of its score in one, its name and its score.
 */
export type Members = Iterable<readonly [name: string, score: string]>;

const HEAD_LENGTH = 4;

export function packMembers(members: Members): string {
  const parts: string[] = [];
  for (const [name, score] of members) {
    const { length } = name;
    parts.push(String.fromCharCode(length >>> 16, (length >>> 8) & 0xff, length & 0xff, score.length), name, score);
  }
  return parts.join("");
}

export function* unpackMembers(packed: string): Members {
  for (let at = 0; at < packed.length;) {
    const nameAt = at + HEAD_LENGTH;
    const scoreAt =
      nameAt + ((packed.charCodeAt(at) << 16) | (packed.charCodeAt(at + 1) << 8) | packed.charCodeAt(at + 2));
    at = scoreAt + packed.charCodeAt(at + 3);
    yield [packed.slice(nameAt, scoreAt), packed.slice(scoreAt, at)];
  }
}
