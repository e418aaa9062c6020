/**
 * The frame of a page: the bar with its links, light and dark, and the screen that the address names.
 *
 * An address is `#/SCREEN/MORE/…`. A browser does not send that part, so names of keys stay out of the logs of proxies.
 */
import {
  type ComponentChildren,
  h,
  html,
  useEffect,
  useErrorBoundary,
  useRef,
  useState,
  type VNode,
} from "../lib/preact.js";
import { Icon, Logo } from "./marks.js";
import { mayLeaveScreen } from "./unsaved-text.js";

export interface Screen {
  /** The first part of the screen's address. The first screen has "", and is also shown for unknown addresses. */
  readonly path: string;
  readonly name: string;
  /** Draws the screen. `rest` has the further parts of the address, decoded. */
  draw(rest: readonly string[]): ComponentChildren;
}

interface ShellProps {
  readonly title: string;
  readonly screens: readonly Screen[];
  /** Links to other pages, after those of the screens. */
  readonly links?: readonly { readonly name: string; readonly href: string }[];
  /** What is shown at the right end of the bar. */
  readonly end?: ComponentChildren;
  /** A second row of the bar, for words that need the whole width. */
  readonly secondRow?: ComponentChildren;
  /** A notice that is shown below the bar, on all screens. */
  readonly notice?: ComponentChildren;
}

const THEME = "murmur-theme";

/** The address of a screen: `linkTo("keys", "users", "a/b")`. */
export function linkTo(...parts: readonly string[]): string {
  return `#/${parts.map(encodeURIComponent).join("/")}`;
}

export function Shell({ title, screens, links = [], end, secondRow, notice }: ShellProps): VNode {
  const main = useRef<HTMLElement>(null);
  const [hash, setHash] = useState(location.hash);
  const [error, forgetError] = useErrorBoundary(reportError);
  const [path, ...rest] = hash.slice(2).split("/").map(decoded);
  const screen = screens.find((each) => each.path === path) ?? (screens[0] as Screen);
  useEffect(() => {
    const follow = ({ oldURL }: HashChangeEvent) => {
      if (!mayLeaveScreen()) return history.pushState(null, "", oldURL);
      setHash(location.hash);
      forgetError();
      // A screen reader then begins at the new screen, as it does on a new page.
      main.current?.focus({ preventScroll: true });
      scrollTo(0, 0);
    };
    addEventListener("hashchange", follow);
    // The address may have changed between the first drawing and now.
    setHash(location.hash);
    return () => removeEventListener("hashchange", follow);
  }, []);
  useEffect(() => {
    document.title = `${screen.name} · ${title}`;
  }, [screen.name, title]);
  return html`
    <header class="bar">
      <a class="brand" href="#/">${h(Logo, {})}<span>${title}</span></a>
      <nav aria-label="Screens">
        ${screens.map(
          (each) => html`<a href=${linkTo(each.path)} aria-current=${each === screen ? "page" : undefined}>
            ${each.name}
          </a>`,
        )}
        ${links.map(({ name, href }) => html`<a href=${href}>${name}</a>`)}
      </nav>
      <div class="end">${end}${h(ThemeButton, {})}</div>
      ${secondRow}
    </header>
    <div role="status">${notice && html`<p class="notice">${notice}</p>`}</div>
    <main ref=${main} tabindex="-1">
      ${error === undefined ? screen.draw(rest) : h(Head, { title: "This screen has a fault." }, String(error))}
    </main>
  `;
}

/** The first words of a screen. `children` are the sentences below the title. */
export function Head({ title, children }: { readonly title: string; readonly children?: ComponentChildren }): VNode {
  return html`<header class="head"><h1>${title}</h1>${children && html`<p class="lead">${children}</p>`}</header>`;
}

interface SectionProps {
  readonly title: string;
  /** A few words beside the title. */
  readonly note?: ComponentChildren;
  /** Buttons at the right. */
  readonly actions?: ComponentChildren;
  readonly children?: ComponentChildren;
}

export function Section({ title, note, actions, children }: SectionProps): VNode {
  return html`<section aria-label=${title}>
    <div class="section-head">
      <h2>${title}</h2>
      ${note && html`<span class="quiet small">${note}</span>`}
      ${actions && html`<div class="actions">${actions}</div>`}
    </div>
    ${children}
  </section>`;
}

function ThemeButton(): VNode {
  const toggle = () => {
    const { dataset } = document.documentElement;
    const now = dataset.theme ?? (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light");
    dataset.theme = now === "dark" ? "light" : "dark";
    remembered("localStorage", THEME, dataset.theme);
  };
  return html`<button type="button" class="plain" onClick=${toggle} aria-label="Light or dark">
    ${h(Icon, { of: "sun" })}
  </button>`;
}

/** Reads a note of the browser, after writing `value` if there is one. A browser may be set to keep none. */
export function remembered(place: "localStorage" | "sessionStorage", name: string, value?: string): string | undefined {
  try {
    if (value !== undefined) window[place].setItem(name, value);
    return window[place].getItem(name) ?? undefined;
  } catch {
    return value;
  }
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

const theme = remembered("localStorage", THEME);
if (theme !== undefined) document.documentElement.dataset.theme = theme;
