/**
 * The check of an agreed key to which each change appends a word and a space. So the value is the key's history, and
 * every response must continue all responses that were given before its request began.
 */
export class History {
  /** The longest history that a client has got. */
  longest = "";

  constructor(private readonly violations: string[]) {}

  /** `before` is what `longest` was when the request began. */
  check(name: string, history: string, before: string): void {
    const report = (wrong: string, other: string) =>
      this.violations.push(`${name}: ${wrong} (${endOf(history)}; ${endOf(other)})`);
    if (!history.startsWith(before)) report("an agreed change was lost", before);
    else if (history.startsWith(this.longest)) this.longest = history;
    else if (!this.longest.startsWith(history)) report("two histories were agreed on", this.longest);
  }
}

export function endOf(history: string): string {
  return history.split(" ").slice(-4).join(" ").trim();
}
