/** The merge function of the matrix. It keeps the letters of all texts, so that each sibling shows in the result. */
interface Value {
  readonly key: string;
  readonly text: string;
}

export default function merge(siblings: readonly { readonly value: Value }[], { key }: { key: string }): Value {
  const letters = new Set(siblings.flatMap(({ value }) => [...value.text]));
  return { key, text: [...letters].sort().join("") };
}
