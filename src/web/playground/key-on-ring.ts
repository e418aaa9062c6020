/**
 * The ring of the user's cluster, with a key that the user types.
 */
import type { RingPicture } from "#built/cli/lessons/shown.js";
import type { PlayScene } from "#built/cli/playground/api.js";
import { h, html, useEffect, useState, type VNode } from "../lib/preact.js";
import { Ring } from "../parts/ring.js";
import { Section } from "../parts/shell.js";
import { post } from "./api.js";
import { Failure } from "./pictures.js";

/** The page asks for a key once the typing pauses for so long. */
const TYPING_MS = 120;
/** The layout seldom changes, and its table is large. */
const EVERY_MS = 5000;
/** The playground's server takes requests of 1 kB, and JSON needs up to six bytes for a character. */
const KEY_CHARACTERS_MAX = 160;

export function KeyOnRing({ scene }: { readonly scene: PlayScene }): VNode {
  const [key, setKey] = useState(scene.key.slice(scene.key.indexOf("/") + 1));
  const { picture, failure } = useRingPicture(key);
  const states = new Map(scene.nodes.map(({ id, state }) => [id, state === "starting" ? "down" : state] as const));
  const actions = html`<label class="check">Key
    <input class="typed-key" value=${key} maxlength=${KEY_CHARACTERS_MAX} spellcheck=${false} autocomplete="off"
      autocapitalize="off" onInput=${(event: InputEvent) => setKey((event.target as HTMLInputElement).value)} />
  </label>`;
  // The last picture still shows which replicas are down when no node is left to ask.
  const isCurrent = picture !== undefined && (picture.key?.name ?? "") === key;
  return h(
    Section,
    { title: "The ring", note: "type any key to see where it is stored", actions },
    h(Failure, { text: isCurrent ? undefined : failure }),
    picture && h(Ring, { table: picture.table, located: picture.key, states }),
  );
}

function useRingPicture(key: string): { readonly picture?: RingPicture; readonly failure?: string } {
  const [last, setLast] = useState<ReturnType<typeof useRingPicture>>({});
  useEffect(() => {
    let isWanted = true;
    const load = async () => {
      const result = document.hidden
        ? undefined
        : await post<RingPicture>("ring", { key }).catch((error: Error) => error);
      if (!isWanted) return;
      if (result instanceof Error) setLast((shown) => ({ ...shown, failure: result.message }));
      else if (result !== undefined) setLast({ picture: result });
      timer = setTimeout(load, EVERY_MS);
    };
    let timer = setTimeout(load, TYPING_MS);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [key]);
  return last;
}
