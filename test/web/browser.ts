/**
 * Chromium for tests of the web pages: the one on the PATH, or the one that MURMUR_CHROMIUM names.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { type Browser, type BrowserContextOptions, chromium, type Page } from "playwright-core";

/** The first is the same engine without the browser's windows, and needs less time. */
const NAMES = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"];
const WAIT_MS = 30_000;
export const WIDE = { width: 1280, height: 860 };
export const NARROW = { width: 390, height: 800 };

const executablePath =
  process.env.MURMUR_CHROMIUM ??
  (process.env.PATH ?? "")
    .split(delimiter)
    .flatMap((folder) => NAMES.map((name) => join(folder, name)))
    .find((file) => existsSync(file));

/** The option `skip` of a test that needs the browser. */
export const skip: string | false =
  executablePath === undefined && "Chromium is missing: install it, or name it in MURMUR_CHROMIUM";
if (skip !== false) assert.ok(process.env.MURMUR_REQUIRE_ALL !== "1", skip);

/** The caller closes it. */
export function startBrowser(): Promise<Browser> {
  assert.ok(executablePath !== undefined, String(skip));
  // Chromium's sandbox does not start as root. Playwright's own flags keep it from asking other hosts.
  const chromiumSandbox = process.getuid?.() !== 0;
  return chromium.launch({ executablePath, chromiumSandbox, args: ["--disable-gpu", "--disable-quic"] });
}

export interface Tab {
  readonly page: Page;
  /**
   * Fails if the console has had an error or a warning since the last call: an exception, a violation of the content
   * security policy, a failed request. `expected` matches those that the test has caused, with their URL at the end.
   */
  assertQuiet(expected?: RegExp): void;
  /**
   * Fails if the screen is wider than a phone, or has a control without a name. With MURMUR_SCREENSHOTS=FOLDER it also
   * saves the screen there: wide and narrow, light and dark.
   */
  look(name: string): Promise<void>;
}

/** Opens a page with a storage of its own. Animations show their end at once. */
export async function openTab(browser: Browser, url: string, options: BrowserContextOptions = {}): Promise<Tab> {
  const page = await browser.newPage({ viewport: WIDE, reducedMotion: "reduce", ...options });
  page.setDefaultTimeout(WAIT_MS);
  const errors: string[] = [];
  page.on("pageerror", (error) => errors.push(error.stack ?? error.message));
  page.on("console", (message) => {
    if (["error", "warning"].includes(message.type())) errors.push(`${message.text()} ${message.location().url}`);
  });
  await page.goto(url);
  return {
    page,
    assertQuiet: (expected) =>
      assert.deepEqual(
        errors.splice(0).filter((error) => !expected?.test(error)),
        [],
      ),
    look: (name) => look(page, name),
  };
}

async function look(page: Page, name: string): Promise<void> {
  const folder = process.env.MURMUR_SCREENSHOTS;
  for (const [size, viewport] of Object.entries({ narrow: NARROW, wide: WIDE })) {
    await page.setViewportSize(viewport);
    // Parts that measure their width need a frame to learn it, and one to draw.
    await page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
    for (const colorScheme of folder === undefined ? [] : (["dark", "light"] as const)) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: join(folder as string, `${name}-${size}-${colorScheme}.png`), fullPage: true });
    }
    const widthPx = await page.evaluate<number>("document.documentElement.scrollWidth");
    assert.ok(widthPx <= viewport.width, `${name} is ${widthPx} px wide in a window of ${viewport.width}`);
  }
  const outline = await page.locator("body").ariaSnapshot();
  assert.doesNotMatch(outline, /^\s*- (button|link|textbox|radio|checkbox|combobox|img|progressbar)(:| \[|$)/m, name);
}
