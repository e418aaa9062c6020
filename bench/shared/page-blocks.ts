/** A generated part of a page of the docs stands between the lines `<!-- NAME -->` and `<!-- end -->`. */

export function withBlock(page: string, text: string, name: string, content: string): string {
  const place = new RegExp(`(<!-- ${name} -->\n).*?(?=<!-- end -->)`, "s");
  if (!place.test(text)) throw new Error(`${page}: no place <!-- ${name} --> … <!-- end -->`);
  return text.replace(place, (_, head) => `${head}${content}`);
}
