/**
 * The choices of a connection that were refused: of its database, or of its levels.
 *
 * Many clients do not look at the response to SELECT, and go on. Their commands would then work on the keys of another
 * database, or at another level than the program has asked for. So no key is touched until the same choice has succeeded.
 */
import { type Refusal, unsupported } from "./reply.js";

/** Whether a command chooses how later commands run. MURMUR.LEVEL without arguments only asks. */
function isChoice(name: string, args: readonly string[]): boolean {
  return name === "SELECT" || name === "READWRITE" || (name === "MURMUR.LEVEL" && args.length > 0);
}

export class RefusedChoices {
  /** The last refusal of each choice, by the name of its command. */
  private readonly refused = new Map<string, Refusal>();

  /** Notes the outcome of any command. `refusal` is undefined if it has succeeded. */
  note(name: string, args: readonly string[], refusal: Refusal | undefined): void {
    if (!isChoice(name, args)) return;
    if (refusal === undefined) this.refused.delete(name);
    else this.refused.set(name, refusal);
  }

  /** Why the connection may not use any key, or undefined if it may. */
  get refusal(): Refusal | undefined {
    for (const [name, refusal] of this.refused) {
      return unsupported(`this connection uses no key until a ${name} succeeds; the last was refused: ${refusal.text}`);
    }
    return undefined;
  }

  clear(): void {
    this.refused.clear();
  }
}
