/** The types of the package as users meet them. Most of this file is checked by the compiler. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import type * as Client from "../../src/client/client.js";
import type { LEVEL_NAMES } from "../../src/core/config/limits.js";
import { BUILT_TYPES, CELL_TYPES } from "../../src/core/crdt/registry.js";
import type { ClusterOptions } from "../../src/testing/start-cluster.js";

/** The names of the optional fields that refuse undefined with `exactOptionalPropertyTypes`. */
type Strict<Options> = Options extends unknown
  ? {
      [Name in keyof Options]-?: object extends Pick<Options, Name>
        ? Record<Name, undefined> extends Pick<Options, Name>
          ? never
          : Name
        : never;
    }[keyof Options]
  : never;

type AllOptions =
  | ClusterOptions
  | NonNullable<ClusterOptions["defaults" | "limits"] | Client.MurmurClientOptions["limits"]>
  | Client.MurmurClientOptions
  | Client.GetOptions
  | Client.PutOptions
  | Client.CompareOptions
  | Client.LockOptions
  | Client.KeysOptions
  | Client.RangeOptions
  | Client.BatchOptions
  | Client.BatchPut
  | Client.BatchDelete
  | Client.BatchChange
  | Client.MapEdit;

/** The texts of a union that an editor proposes. */
type Proposed<Union> = Union extends string ? (string extends Union ? never : Union) : never;

true satisfies [Strict<AllOptions>] extends [never] ? true : false;
true satisfies (typeof LEVEL_NAMES)[number] extends Proposed<Client.Consistency> ? true : false;
true satisfies Client.ErrorCode extends Proposed<Client.MurmurError["code"]> ? true : false;
true satisfies Client.BucketType extends Proposed<Client.CreateBucketOptions["type"]> ? true : false;
({ buckets: { jobs: { type: "register", writes: "agreed" } } }) satisfies ClusterOptions;

test("the unions of types have the words that nodes take", () => {
  const cells: Record<Client.CellType, 0> = { register: 0, siblings: 0, counter: 0, set: 0, map: 0 };
  const types: Record<Client.BucketType, 0> = { ...cells, row: 0, redis: 0 };
  assert.deepEqual(
    [Object.keys(cells).sort(), Object.keys(types).sort()],
    [CELL_TYPES.toSorted(), BUILT_TYPES.toSorted()],
  );
});

test("projects that do not read exports find the same types as those that require the package", () => {
  const { exports, types, typesVersions } = JSON.parse(
    readFileSync(new URL("../../../package.json", import.meta.url), "utf8"),
  );
  const entries = Object.keys(exports).filter((entry) => entry !== ".");
  const expected = entries.map((entry) => [entry.slice("./".length), [exports[entry].require.types]]);
  assert.deepEqual([types, typesVersions], [exports["."].types, { "*": Object.fromEntries(expected) }]);
});
