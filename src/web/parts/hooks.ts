/**
 * What the browser knows, as state of a component.
 */
import { useEffect, useLayoutEffect, useRef, useState } from "../lib/preact.js";

/** Whether a media query holds, such as `(prefers-color-scheme: dark)`. */
export function useMedia(query: string): boolean {
  const [holds, setHolds] = useState(matchMedia(query).matches);
  useEffect(() => {
    const media = matchMedia(query);
    const follow = () => setHolds(media.matches);
    media.addEventListener("change", follow);
    return () => media.removeEventListener("change", follow);
  }, [query]);
  return holds;
}

/** Whether the page has one column. The same width is in style.css. */
export const useNarrow = (): boolean => useMedia("(max-width: 860px)");

/** State that belongs to the current entry of the browser's history, so that it is there again after Back. */
export function useHistoryState<Value>(name: string, first: Value): readonly [Value, (value: Value) => void] {
  const [value, setValue] = useState<Value>(history.state?.[name] ?? first);
  const set = (next: Value) => {
    history.replaceState({ ...history.state, [name]: next }, "");
    setValue(next);
  };
  return [value, set];
}

/** The width of the element that gets the returned `ref`, in pixels; 0 until it is drawn. */
export function useWidth(): readonly [ref: { current: HTMLElement | null }, widthPx: number] {
  const ref = useRef<HTMLElement>(null);
  const [widthPx, setWidth] = useState(0);
  useLayoutEffect(() => {
    const element = ref.current as HTMLElement;
    const observer = new ResizeObserver(() => setWidth(element.clientWidth));
    observer.observe(element);
    setWidth(element.clientWidth);
    return () => observer.disconnect();
  }, []);
  return [ref, widthPx];
}

/** Calls `begin` each time the tab comes into sight, and aborts its signal when the tab is hidden. Returns how to end that. */
export function whileSeen(begin: (signal: AbortSignal) => unknown): () => void {
  let controller = new AbortController();
  const restart = () => {
    controller.abort();
    controller = new AbortController();
    if (!document.hidden) begin(controller.signal);
  };
  restart();
  document.addEventListener("visibilitychange", restart);
  return () => {
    controller.abort();
    document.removeEventListener("visibilitychange", restart);
  };
}
