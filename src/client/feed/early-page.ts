/**
 * The first page of `changes({ after: 'now' })`, for a caller whose loop does not begin at once. "Now" is the time of
 * the call, because such a caller may load its keys first.
 */
import type { ChangePageResponse } from "../../api/responses.js";
import { TIMER_MS_MAX } from "../../util/text.js";
import type { ClientDeps } from "../shared.js";
import { unlessAborted } from "../time/waiting.js";
import type { ClientWorld } from "../time/world.js";
import type { Abort } from "../types/options.js";
import { askForPage } from "./pages.js";
import type { ChangesOptions } from "./types.js";

export class EarlyPage {
  private page: Promise<ChangePageResponse> | undefined;
  private isTaken = false;

  /** `optionsOf` may throw. That too is an error of the first iteration. */
  constructor(
    private readonly shared: ClientDeps,
    bucket: string,
    optionsOf: () => ChangesOptions,
  ) {
    // A loop that begins in this turn of the event loop, as a stream's does, has loaded nothing yet. It asks by itself,
    // and can wait through an outage.
    shared.world.soon(() => {
      if (this.isTaken) return;
      const ask = async () => askForPage(unawaited(shared), bucket, "now", { ...optionsOf(), follow: false });
      this.page = ask();
      this.page.catch(() => {});
    });
  }

  /** Undefined if nothing was asked. A request that has failed is not retried, since a later cursor would leave a gap. */
  take(signal: Abort): Promise<ChangePageResponse> | undefined {
    this.isTaken = true;
    if (this.page === undefined) return undefined;
    // Now that somebody waits, a timer keeps the process alive until the request has ended.
    return unlessAborted(signal, this.page).finally(this.shared.world.after(TIMER_MS_MAX, () => {}));
  }
}

/** The same client, but its timers and requests do not keep the process alive. */
function unawaited(shared: ClientDeps): ClientDeps {
  const { world } = shared;
  const afterIdle: ClientWorld["afterIdle"] = (delayMs, fn) => world.afterIdle(delayMs, fn);
  const idleWorld: ClientWorld = {
    random: world.random,
    nowMs: () => world.nowMs(),
    wallMs: () => world.wallMs(),
    after: afterIdle,
    afterIdle,
    soon: (fn) => world.soon(fn),
  };
  return { ...shared, world: idleWorld, isUnawaited: true };
}
