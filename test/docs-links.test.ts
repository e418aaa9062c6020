/**
 * What the pages refer to exists: links and their headings, source files, and the tests that a command names. Examples
 * of YAML can be read.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { parseAllDocuments } from "yaml";
import { manualPages, namesBelow } from "./names-below.js";

const root = join(import.meta.dirname, "../../");
const PAGES = ["README.md", "CONTRIBUTING.md", "CHANGELOG.md", ...manualPages().map((name) => `docs/${name}`)];
const textOf = (page: string) => readFileSync(join(root, page), "utf8");
const FILES = ["src", "test", "bench"].flatMap((folder) =>
  namesBelow(join(root, folder)).map((name) => `${folder}/${name}`),
);

/** The anchors that GitHub makes of headings. */
function anchorsOf(page: string): string[] {
  return [...textOf(page).matchAll(/^#+ (.*)$/gm)].map(([, heading = ""]) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_\- ]/gu, "")
      .replaceAll(" ", "-"),
  );
}

test("every link leads to a file and a heading that exist", () => {
  const dead = PAGES.flatMap((page) =>
    [...textOf(page).matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g)].flatMap(([link, file = "", anchor]) => {
      const target = file === "" ? page : join(dirname(page), file);
      if (!existsSync(join(root, target))) return `${page}: ${link}`;
      return anchor === undefined || anchorsOf(target).includes(anchor) ? [] : `${page}: ${link}`;
    }),
  );
  assert.deepEqual(dead, []);
});

test("every page that code, messages or shipped files name exists", () => {
  const shipped = ["deploy", "monitoring", "examples"].flatMap((folder) =>
    namesBelow(join(root, folder)).map((name) => `${folder}/${name}`),
  );
  const files = [...FILES, ...shipped, "cluster.yaml"].filter((file) => statSync(join(root, file)).isFile());
  const dead = files.flatMap((file) =>
    [...textOf(file).matchAll(/(docs\/[a-z/-]+\.md)(?:#([\w-]+))?/g)].flatMap(([link, page = "", anchor]) =>
      PAGES.includes(page) && (anchor === undefined || anchorsOf(page).includes(anchor)) ? [] : `${file}: ${link}`,
    ),
  );
  assert.deepEqual(dead, []);
});

test("every example of YAML can be read", () => {
  const faulty = PAGES.flatMap((page) =>
    [...textOf(page).matchAll(/^ *```yaml\n(.*?)^ *```$/gms)].flatMap(([, text = ""]) =>
      parseAllDocuments(text).flatMap(({ errors }) => errors.map(({ message }) => `${page}: ${message}`)),
    ),
  );
  assert.deepEqual(faulty, []);
});

test("every source file that a page names exists", () => {
  const gone = PAGES.flatMap((page) =>
    [...textOf(page).matchAll(/`((?:[\w-]+\/)*[\w-]+\.ts)`/g)].flatMap(([, name]) =>
      FILES.some((file) => `/${file}`.endsWith(`/${name}`)) ? [] : `${page}: ${name}`,
    ),
  );
  assert.deepEqual(gone, []);
});

test("every source file that a comment names exists", () => {
  const endings = new Set(
    FILES.flatMap((file) => file.split("/").map((_, from, parts) => parts.slice(from).join("/"))),
  );
  const gone = FILES.filter((file) => file.endsWith(".ts")).flatMap((file) => {
    const comments = textOf(file).match(/^ *(\/\*\*|\*|\/\/) .*/gm) ?? [];
    const names = comments.join("\n").match(/(?<=[ (`])\w[\w./-]*\.ts\b/g) ?? [];
    return names.filter((name) => !endings.has(name)).map((name) => `${file}: ${name}`);
  });
  assert.deepEqual(gone, []);
});

test("every word behind `npm test --` selects a test", () => {
  const idle = PAGES.flatMap((page) =>
    [...textOf(page).matchAll(/npm (?:run )?test(:long)? -- ([\w/ -]+)/g)].flatMap(([, long, words = ""]) => {
      const suffix = long === undefined ? ".test.ts" : ".long.ts";
      const selects = (word: string) =>
        FILES.some((file) => file.endsWith(suffix) && file.slice("test/".length).includes(word));
      return words
        .trim()
        .split(/ +/)
        .flatMap((word) => (word === "--all" || selects(word) ? [] : `${page}: ${word}`));
    }),
  );
  assert.deepEqual(idle, []);
});
