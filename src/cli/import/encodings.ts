/**
 * Decodes a text by what the name of its encoding says. iconv-lite decodes as browsers do: it takes some names for a
 * larger encoding, and finds a character for every byte of a Windows code page. An import would then store other text
 * than the file has, and would not notice a wrong `--encoding`.
 */

import iconv from "iconv-lite";

export interface Decoder {
  write(bytes: Buffer): string;
  end(): string | undefined;
}

const TIS_620 = ["tis620", "tis6200", "tis62025291", "tis62025330", "isoir166"];

/** The code pages that iconv-lite decodes exactly, each with those of its names that it takes for another encoding. */
const EXACT = {
  cp20127: "ascii ascii8bit usascii us csascii ansix34 ansix341968 ansix341986 isoir6 iso646us iso646irv".split(" "),
  cp28591: "iso88591 latin1 l1 csisolatin1 isoir100 cp819 ibm819".split(" "),
  cp28599: "iso88599 latin5 l5 csisolatin5 isoir148 turkish turkish8".split(" "),
  cp28601: ["iso885911", "thai", "thai8", ...TIS_620],
  cp21866: ["koi8u"],
};

const WINDOWS_PAGES = [874, 1250, 1251, 1252, 1253, 1254, 1255, 1256, 1257, 1258];

/**
 * The names of Chinese and Japanese encodings in which the codes that are left to users mean nothing. Whoever has such
 * characters names an encoding that defines them: gb18030 or cp932.
 */
const WITHOUT_PRIVATE_USE = /gb2312|gbk|euccn|chinese|isoir58|936|s(hift)?jis|mskanji/;

/** For the text that begins with `head`. It writes U+FFFD in the place of bytes that mean nothing in the encoding. */
export function decoderOf(encoding: string, head: Buffer): Decoder {
  // As in iconv-lite, a name is the same without its punctuation and its year: `ISO_8859-1:1987` is `iso88591`.
  const name = encoding.toLowerCase().replace(/:\d{4}\s*$|[^0-9a-z]/g, "");
  if (name === "utf16") return iconv.getDecoder(isBigEndian(head) ? "utf-16be" : "utf-16le");
  const exact = Object.entries(EXACT).find(([, names]) => names.includes(name))?.[0] ?? encoding;
  const decoder = iconv.getDecoder(exact);
  if (iconv.getCodec(exact) === iconv.getCodec("gb18030")) return withoutMark(decoder);
  const unassigned = unassignedIn(name, exact);
  if (unassigned === undefined) return decoder;
  return { write: (bytes) => decoder.write(bytes).replace(unassigned, "\ufffd"), end: () => decoder.end() };
}

/** The characters that iconv-lite makes of bytes that mean nothing. */
function unassignedIn(name: string, exact: string): RegExp | undefined {
  if (TIS_620.includes(name)) return /[\x80-\xa0]/g;
  if (WITHOUT_PRIVATE_USE.test(name)) return /\p{Private_Use}/gu;
  return isWindowsPage(exact) ? /[\x80-\x9f]/g : undefined;
}

/** Drops a byte order mark, which would become a part of the first column's name. */
function withoutMark(decoder: Decoder): Decoder {
  let isAtStart = true;
  const write = (bytes: Buffer): string => {
    const text = decoder.write(bytes);
    const kept = isAtStart ? text.replace(/^\ufeff/, "") : text;
    isAtStart &&= text === "";
    return kept;
  };
  return { write, end: () => decoder.end() };
}

/** UTF-16 without a byte order mark shows its order in characters such as commas and digits, whose high byte is zero. */
function isBigEndian(head: Buffer): boolean {
  let lead = 0;
  for (let at = 0; at + 1 < head.length; at += 2) lead += Number(head[at] === 0) - Number(head[at + 1] === 0);
  return lead > 0;
}

function isWindowsPage(encoding: string): boolean {
  return WINDOWS_PAGES.some((page) => iconv.getCodec(page) === iconv.getCodec(encoding));
}
