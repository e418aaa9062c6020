/**
 * The names that papers and other stores have for our data types. They are refused, so that each type has one name in
 * files and reports, but the refusal says which one.
 */

/** Each pattern matches a name in lower case, without the marks between its words. */
const OTHER_NAMES: readonly (readonly [pattern: RegExp, idea: string, type: string])[] = [
  [/^(lww|lastwriter?wins?)(reg|register)?$/, "last-write-wins", "register"],
  [/^(vectorclock|vclock|(dotted)?versionvector|dvv(set)?)s?$/, "vector clocks", "siblings"],
  [/^((mv|multivalue)(reg|register)?|allowmult)$/, "a multi-value register", "siblings"],
  [/^(pn|g)counter$/, "a CRDT that counts", "counter"],
  [/^((or|aw|g)set|orswot)$/, "a CRDT of elements", "set"],
  [/^(or|aw)map$/, "a CRDT of fields", "map"],
  [/^(widerow|widecolumn|columnfamily)s?$/, "wide rows", "row"],
];

/** The remedy for a type that is given under another name, if it is one of `types`. */
export function ourNameOfType(given: unknown, types: readonly string[]): string | undefined {
  if (typeof given !== "string") return undefined;
  const name = given.toLowerCase().replace(/[-_ ]/g, "");
  const [, idea, type] = OTHER_NAMES.find(([pattern, , ours]) => types.includes(ours) && pattern.test(name)) ?? [];
  return type && `the type for ${idea} is called ${type}`;
}
