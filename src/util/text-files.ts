/**
 * The one thing that is detected in a file's bytes: the byte order mark of UTF-16, which Excel and PowerShell write.
 */

/** The encoding that the mark at the beginning of a file names. The mark of UTF-32LE begins like that of UTF-16LE. */
export function markedUtf16([first, second, third, fourth]: Uint8Array): "UTF-16LE" | "UTF-16BE" | undefined {
  if (first === 0xfe && second === 0xff) return "UTF-16BE";
  return first === 0xff && second === 0xfe && (third !== 0 || fourth !== 0) ? "UTF-16LE" : undefined;
}
