/**
 * Typing slips that YAML reports in another line or not at all: a colon without a space after it, a tab in the
 * indentation, and characters that only look like a space or a quote. Web pages and word processors write these.
 *
 * `http:8101` is a text for YAML. It becomes a part of the line above it, and the error is about the line below.
 */
import { Lexer } from "yaml";

export interface TypingSlip {
  readonly offset: number;
  readonly sentence: string;
}

interface Kind {
  readonly pattern: RegExp;
  /** Describes the slip. `before` is the text before it in its line. */
  readonly sentence: (found: string, before: string) => string;
  /** Valid YAML never has this slip, so it is not searched for in a valid file. */
  readonly breaksYaml?: boolean;
}

const LOOKALIKES: readonly (readonly [RegExp, name: string, remedy: string])[] = [
  [/[\u00a0\u202f]/, "a no-break space", "type a plain one"],
  [/[\u2018-\u201f]/, "a curly quote", "type a straight one"],
  [/\uff1a/, "a full-width colon", "type a plain one and a space"],
  [/[\u200b-\u200d\u2060\ufeff]/, "an invisible character", "delete it"],
  [/./, "a space that is no plain one", "type a plain one"],
];

const KINDS: readonly Kind[] = [
  {
    pattern: /(?<=[[,] *)[^\s,:[\]{}]+\[\][^\s,[\]{}]*/g,
    sentence: (found) => `in a list in brackets, YAML needs quotes around this field: "${found}"`,
    breaksYaml: true,
  },
  {
    pattern: /(?<=^ *(?:- *)*)\t(?=\s*\S)/gm,
    sentence: () => "a tab stands where the line is indented; YAML takes only spaces there",
    breaksYaml: true,
  },
  {
    pattern: /[\u00a0\u1680\u2000-\u200d\u2018-\u201f\u202f\u205f\u2060\u3000\ufeff\uff1a]/g,
    sentence: (found, before) => {
      const [, name, remedy] = LOOKALIKES.find(([each]) => each.test(found)) as (typeof LOOKALIKES)[number];
      const word = /\S+(?=\s*$)/.exec(before)?.[0];
      const place = word === undefined ? "begins the line" : `stands after ${word}`;
      return `${name} ${place}; ${remedy}`;
    },
  },
  {
    // This slip is searched for at the start of a line, and in a map in braces. In a list, `localhost:80` is a value.
    pattern:
      /(?<=^ *(?:- +(?=(?:id|host|bind|http|peer|rack|datacenter):))?[\w.-]+:|\{[^[\]}\n]{0,500}(?<=[{,] *)[\w.-]+:(?![{[]))(?=\S)(?!\/\/)/gm,
    sentence: (_, before) => `expected a space after ${/[\w.-]+:$/.exec(before)?.[0]}`,
  },
];

/** The first slip in a file that has mistakes. Its sentence also counts the later slips of the same kind. */
export function typingSlip(text: string, isYaml: boolean): TypingSlip | undefined {
  const plain = withoutTexts(text);
  const first = KINDS.filter(({ breaksYaml }) => !(breaksYaml && isYaml))
    .flatMap(({ pattern, sentence }) => {
      const [slip, ...others] = [...plain.matchAll(pattern)];
      if (slip === undefined) return [];
      const before = plain.slice(plain.lastIndexOf("\n", slip.index - 1) + 1, slip.index);
      const more = others.length === 0 ? "" : ` (and ${others.length} more below)`;
      return [{ offset: slip.index, sentence: sentence(slip[0], before) + more }];
    })
    .sort((a, b) => a.offset - b.offset);
  return first[0];
}

const SCALAR = "\u001f";
/** Tokens of the lexer that have no text: the start of a document, the start of a scalar, and an error. */
const MARKS = new Set(["\u0002", SCALAR, "\u0018"]);

/** Blanks out comments, quoted texts and blocks of text. All other characters keep their positions. */
function withoutTexts(text: string): string {
  let isScalar = false;
  let isBlock = false;
  const parts: string[] = [];
  for (const token of new Lexer().lex(text)) {
    if (!MARKS.has(token)) {
      const isBlank = isScalar ? isBlock : /^["'#]/.test(token);
      parts.push(isBlank ? token.replace(/[^\n]/g, "_") : token);
      isBlock = isScalar ? false : isBlock || /^[|>]/.test(token);
    }
    isScalar = token === SCALAR;
  }
  return parts.join("");
}
