/**
 * Asks before the user leaves a screen on which typed text would be lost.
 */
import { useLayoutEffect } from "../lib/preact.js";

let fieldsWithText = 0;

export function useUnsavedText(hasText: boolean): void {
  useLayoutEffect(() => {
    if (!hasText) return;
    const warn = (event: Event) => event.preventDefault();
    fieldsWithText++;
    addEventListener("beforeunload", warn);
    return () => {
      fieldsWithText--;
      removeEventListener("beforeunload", warn);
    };
  }, [hasText]);
}

export function mayLeaveScreen(): boolean {
  return fieldsWithText === 0 || confirm("Leave this screen, and drop the text that you have not saved?");
}
