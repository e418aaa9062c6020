/** Texts that some writer or reader of tables takes for something else. */
export const AWKWARD_TEXTS: readonly string[] = [
  ...["", " ", "NULL", "\\N", "\\.", "\\", "\\\\", "C:\\new", '"', '""', '"Ada"', '\\"', "sep=", "```", "{", "007"],
  ...["\n", "\r", "\r\n", "\t", ",", ";", "|", "one\ntwo", "\b\f\v\x1a", "\u00a0", "Orléans", "øù", "😀"],
  ...["'", "=1+1", "'=1", "+49 30 123456", "-3", "@ada", "＝1", "x;=1+1"],
];
