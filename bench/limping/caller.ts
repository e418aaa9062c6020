/** One application's calls of one kind, and the check that each has taken effect once. */
import { type Application, KINDS, type Kind } from "./calls.js";

interface Key {
  readonly name: string;
  acknowledged: number;
  /** The number of calls whose outcome is unknown. */
  unknown: number;
}

export class Caller {
  private readonly keys: readonly Key[];
  private made = 0;

  constructor(
    readonly kind: string,
    readonly name: string,
    private readonly application: Application,
    keys: number,
  ) {
    this.keys = Array.from({ length: keys }, (_, index) => ({ name: `${name} ${index}`, acknowledged: 0, unknown: 0 }));
  }

  /** Makes the call on the next key. Resolves with the message of its error, if it fails. */
  async call(): Promise<string | undefined> {
    const key = this.keys[this.made++ % this.keys.length] as Key;
    try {
      await (KINDS[this.kind] as Kind).call(this.application, key.name);
      key.acknowledged++;
      return undefined;
    } catch (error) {
      const { mayHaveApplied, message } = error as Error & { readonly mayHaveApplied?: boolean };
      if (mayHaveApplied !== false) key.unknown++;
      return message;
    }
  }

  /** A sentence for each key with a lost or doubled change. */
  async wrongKeys(): Promise<string[]> {
    const { effects } = KINDS[this.kind] as Kind;
    if (effects === undefined) return [];

    const check = async ({ name, acknowledged, unknown }: Key): Promise<string[]> => {
      const found = Number((await effects(this.application, name)) ?? 0);
      const isRight = found >= acknowledged && found <= acknowledged + unknown;
      return isRight ? [] : [`"${name}" is ${found} after ${acknowledged} acknowledged and ${unknown} unknown changes`];
    };
    return (await Promise.all(this.keys.map(check))).flat();
  }
}
