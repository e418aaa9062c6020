/**
 * Quotes the words of printed commands on Windows, where the reader may use PowerShell, cmd.exe or Git's Bash.
 */
import { shellWord } from "../../util/words.js";

const PLAIN = /^[\p{L}\p{N}_+:./=-]+$/u;
/** What one of the three still reads between double quotes. PowerShell takes typographic quotes for plain ones. */
const READ_IN_DOUBLE_QUOTES = /["“”„$`%!]|\\\\|\\$/;
const SINGLE_QUOTES = /['‘’‚‛]/g;

/** A word that no form brings through all three is quoted for PowerShell, which is the default there. */
export function windowsWord(word: string): string {
  if (PLAIN.test(word)) return word;
  // Only Bash can write what is invisible. PowerShell must not find the end of a string in that form.
  if (shellWord(word).startsWith("$")) return shellWord(word).replace(/[‘’‚‛]/g, octalBytes);
  return READ_IN_DOUBLE_QUOTES.test(word) ? `'${word.replace(SINGLE_QUOTES, "$&$&")}'` : `"${word}"`;
}

function octalBytes(character: string): string {
  return Array.from(Buffer.from(character), (byte) => `\\${byte.toString(8)}`).join("");
}
