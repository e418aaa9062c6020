/**
 * Commands as the reader has to type them. The page's server says whether `murmur` is on its PATH, or needs `npx`.
 */

/** Rewrites each line that begins with `murmur`. */
export function asTyped(commands: string): string {
  const name = document.querySelector<HTMLMetaElement>('meta[name="murmur-command"]')?.content ?? "murmur";
  return commands.replace(/^murmur(?= )/gm, name);
}
