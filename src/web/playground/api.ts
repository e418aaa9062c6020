/**
 * The page's requests to its server (cli/playground/server.ts).
 */
import { useEffect, useRef, useState } from "../lib/preact.js";

const LOOK_MS = 500;
export const GONE = "The playground does not answer. Is `murmur up` still running?";

/** Calls the playground's server. Rejects with a sentence for the user. */
export async function post<Result>(name: string, body: object = {}): Promise<Result> {
  // `keepalive` lets the request out also while the page is being closed.
  const options = {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    keepalive: name === "lesson/leave",
  };
  const response = await fetch(`api/${name}`, { ...options, body: JSON.stringify(body) }).catch(() => {
    throw new Error(GONE);
  });
  const json = await response.json();
  if (!response.ok) throw new Error(json.detail);
  return json;
}

interface Polled<Scene> {
  readonly scene: Scene | undefined;
  readonly isGone: boolean;
  /** Asks the server at once. */
  refresh(): Promise<void>;
}

/** Polls the server while the page is visible. */
export function usePolled<Scene>(name: string, body: object = {}): Polled<Scene> {
  const [scene, setScene] = useState<Scene | undefined>(undefined);
  const [isGone, setGone] = useState(false);
  const { current } = useRef({ body, asked: 0, shown: 0 }) as {
    current: { body: object; asked: number; shown: number };
  };
  current.body = body;
  const refresh = async () => {
    const number = ++current.asked;
    const fetched = await post<Scene>(name, current.body).catch(() => undefined);
    // A response that was overtaken would show the past.
    if (number < current.shown) return;
    current.shown = number;
    setGone(fetched === undefined);
    if (fetched !== undefined) setScene(fetched);
  };
  useEffect(() => {
    let timer: number | undefined;
    let isOver = false;
    const look = async () => {
      if (!document.hidden) await refresh();
      if (!isOver) timer = setTimeout(look, LOOK_MS);
    };
    void look();
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, []);
  return { scene, isGone, refresh };
}

interface Work {
  readonly isBusy: boolean;
  readonly failure: string | undefined;
  /** Runs `work`, unless earlier work is still running. */
  run(work: () => Promise<unknown>): Promise<void>;
}

/** For buttons that wait for the server. They stay enabled meanwhile, or the keyboard would lose its place. */
export function useWork(): Work {
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState<string | undefined>(undefined);
  const run = async (work: () => Promise<unknown>) => {
    if (isBusy) return;
    setBusy(true);
    setFailure(undefined);
    await work().catch((error: Error) => setFailure(error.message));
    setBusy(false);
  };
  return { isBusy, failure, run };
}
