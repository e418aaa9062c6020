import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { joinPages } from "../../../../src/core/coordinator/listing/scan.js";
import type { ScanPage } from "../../../../src/core/rpc/messages.js";
import { utf8 } from "../../../../src/util/bytes.js";

/** `a1 b2 c?`: three keys with their digests; `?` is a damaged record. `next`: where the page ends. */
function page(keys: string, next?: string): ScanPage {
  const listed = keys.split(" ").filter((each) => each !== "");
  return {
    isReady: true,
    keys: listed.map(([storageKey, digest]) => ({
      storageKey: utf8(storageKey as string),
      digest: digest === "?" ? undefined : utf8(digest as string),
    })),
    next: next === undefined ? undefined : utf8(next),
    recordsSeen: listed.length,
  };
}

/** The keys of a joined page; those on which the owners differ are in brackets. */
function joined(...pages: ScanPage[]): [keys: string, next: string | undefined] {
  const { candidates, next } = joinPages(pages);
  const keys = candidates.map(({ storageKey, isUnanimous }) => {
    const name = Buffer.from(storageKey).toString();
    return isUnanimous ? name : `(${name})`;
  });
  return [keys.join(" "), next === undefined ? undefined : Buffer.from(next).toString()];
}

test("pages are joined cell by cell and cut where the shortest ends", () => {
  const table: [pages: ScanPage[], keys: string, next: string | undefined][] = [
    [[page("a1 b2")], "a b", undefined],
    [[page("a1 b2"), page("a1 b2")], "a b", undefined],
    [[page("a1 b2"), page("a1 b3")], "a (b)", undefined],
    [[page("a1"), page("b2")], "(a) (b)", undefined],
    [[page(""), page("a1")], "(a)", undefined],
    [[page("a1 b2", "c"), page("a1 b2 c3 d4")], "a b", "c"],
    [[page("a1 b2 c3 d4", "e"), page("a1", "b")], "a", "b"],
    [[page("", "b"), page("b1 c2")], "", "b"],
    [[page("a?"), page("a1")], "(a)", undefined],
    [[page("a?")], "(a)", undefined],
    [[page("a1"), page("a?"), page("a1")], "(a)", undefined],
  ];
  for (const [pages, keys, next] of table) {
    assert.deepEqual(joined(...pages), [keys, next]);
    assert.deepEqual(joined(...pages.toReversed()), [keys, next]);
  }
});

test("for any pages, nothing after the cut is listed, nothing before it is missing, and all keys are in order", async () => {
  const digests = fc.dictionary(fc.constantFrom(..."abcdefgh"), fc.constantFrom("1", "2"));
  const pages = fc.array(fc.tuple(digests, fc.option(fc.constantFrom(..."bcdefgh"), { nil: undefined })), {
    minLength: 1,
    maxLength: 4,
  });
  await fc.assert(
    fc.property(pages, (each) => {
      const cut = each.flatMap(([, next]) => next ?? []).sort()[0] ?? "z";
      const listed = each.map(([held, next]) => {
        const keys = Object.keys(held).sort();
        return page(keys.flatMap((key) => (key < (next ?? "z") ? `${key}${held[key]}` : [])).join(" "), next);
      });
      const held = [..."abcdefgh"].filter((key) => key < cut && each.some(([digest]) => digest[key] !== undefined));
      const names = held.map((key) => {
        const isUnanimous = each.every(([digest]) => digest[key] !== undefined && digest[key] === each[0]?.[0][key]);
        return isUnanimous ? key : `(${key})`;
      });
      assert.deepEqual(joined(...listed), [names.join(" "), cut === "z" ? undefined : cut]);
    }),
  );
});
