/**
 * What a cluster with tokens shows to those who have none: no names and no figures.
 */
import { h, html, type VNode } from "../lib/preact.js";
import { Command } from "../parts/controls.js";
import { Head } from "../parts/shell.js";
import { Failure } from "./texts.js";

interface TokenFormProps {
  /** Why the node has refused the last token. */
  readonly refusal: Error | undefined;
  onToken(token: string): void;
}

export function TokenForm({ refusal, onToken }: TokenFormProps): VNode {
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    onToken(String(new FormData(event.target as HTMLFormElement).get("token")).trim());
  };
  const roles = html`The roles <code>read</code> and <code>metrics</code> show everything here. To change a value you
    ${" "}also need <code>write</code>.`;
  return html`<div class="gate">
    ${h(Head, { title: "This cluster asks for a token." }, roles)}
    <form class="stack" onSubmit=${submit}>
      <label for="token">Token</label>
      <div class="beside">
        <input id="token" name="token" type="password" autocomplete="off" required pattern=" *[!-~]+ *" />
        <button type="submit" class="main">Open</button>
      </div>
      ${refusal && h(Failure, { what: "The node refuses it", error: refusal })}
      <p class="small quiet">It stays in this tab, and is gone when you close it.</p>
    </form>
    ${h(Command, { text: "murmur token create me --role read --role metrics", why: "makes one" })}
  </div>`;
}
