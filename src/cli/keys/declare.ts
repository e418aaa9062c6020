/**
 * Declares the commands that read and write keys.
 */

import { type Command, Option } from "commander";
import { PASSED_OPTIONS, passedNames } from "../../api/passed-options.js";
import {
  declare,
  IF_VERSION,
  JSON_VALUES,
  KEY,
  OF_ONE_DELETE,
  type OnExit,
  PRIORITY,
  READ_LEVEL,
  SESSION_FILE,
  SORT,
  TIMEOUT,
  TRACE,
  WRITE_LEVEL,
  withClusterOptions,
  withListOptions,
  withPassedOptions,
  withWriteOptions,
} from "../options.js";
import { textOfWord } from "../output/one-line.js";

const CONTENT_TYPE = "the type of the value (default: JSON for a JSON object or list, otherwise text or bytes)";
const AS_JSON = () =>
  new Option("-j, --as-json", "store the value as JSON, so that 100 is a number and not a string").conflicts(
    "contentType",
  );
const KEYS_FORMAT = `
Keys come in the order of their tokens (hashes). One with a tab or a line break is printed as a JSON string, which
all commands read back: murmur keys users | while IFS= read -r key; do murmur get users "$key"; done`;

export function addKeyCommands(program: Command, onExit: OnExit): void {
  const get = declare(program, "get", "print the value of a key, or of several keys", [
    "murmur get users ada",
    "murmur get users ada --consistency ONE --hedge p95 --trace",
    "murmur get users ada | jq .name",
    "murmur get users ada --replicas",
    "murmur get users ada grace alan",
    "cut -f1 names.tsv | murmur get users - --json",
  ])
    .argument("<bucket>")
    .argument(
      "<keys...>",
      "for one key, only the value is printed; for several, each line has the key, a tab and the value; - reads keys from stdin, in the format of murmur keys",
    )
    .addOption(READ_LEVEL())
    .addOption(TIMEOUT())
    .option(
      "--hedge <policy>",
      "when a slow read is sent to another replica, such as p95, 10ms, tied or never (default: the bucket's policy)",
    )
    .addOption(SORT());
  withPassedOptions(get, "read")
    .option("--written", "also show when each value was written, and through which node")
    .addOption(SESSION_FILE())
    .addOption(TRACE())
    .addOption(
      new Option(
        "--replicas",
        "show what each replica holds, with timestamp, writer and the vector clock of siblings, and repair nothing",
      ).conflicts(["consistency", "hedge", ...passedNames(PASSED_OPTIONS.read), "sessionFile", "trace", "written"]),
    );
  withClusterOptions(get, JSON_VALUES()).action(async (bucket, keys, options) => {
    const key = textOfWord(keys[0]);
    if (keys.length > 1 || keys[0] === "-")
      onExit(await (await import("./get-many.js")).getMany(bucket, keys, options));
    else if (options.replicas) onExit(await (await import("./replicas.js")).getReplicas(bucket, key, options));
    else onExit(await (await import("./get-put.js")).get(bucket, key, options));
  });
  addListCommands(program, onExit);
  addWriteCommands(program, onExit);
}

function addListCommands(program: Command, onExit: OnExit): void {
  const keys = declare(program, "keys", "list the keys of a bucket, one per line", [
    "murmur keys users",
    "murmur keys users --prefix tmp: --limit 10 --json",
    "murmur keys users | murmur get users -",
    "murmur keys users -0 | xargs -0 murmur delete users --",
  ])
    .addHelpText("after", KEYS_FORMAT)
    .argument("<bucket>")
    .option("--prefix <text>", "only keys with this prefix", textOfWord)
    .option("--limit <count>", "print at most this many keys (default: all)")
    .addOption(PRIORITY())
    .option("--after <token>", "continue a listing that ended with this token")
    .addOption(
      new Option("-0, --null", "end each key with a zero byte instead of a line break, for xargs -0").conflicts("json"),
    );
  withListOptions(keys).action(async (bucket, options) =>
    onExit(await (await import("./keys-range.js")).list(bucket, options)),
  );
  const range = declare(program, "range", "list the cells of a key in a row bucket, ordered by sort key", [
    "murmur range timelines ada",
    "murmur range timelines ada --from 2026-11 --to 2026-12",
    "murmur range timelines ada --reverse --limit 10 --json",
    "murmur range timelines ada --prefix 2026-11 --count",
  ])
    .argument("<bucket>")
    .addArgument(KEY())
    .option("--from <sort>", "the first sort key (default: the first of the key)", textOfWord)
    .addOption(
      new Option("--after <sort>", "start after this sort key, to continue an earlier range")
        .argParser(textOfWord)
        .conflicts(["from", "reverse"]),
    )
    .option("--to <sort>", "stop before this sort key (default: at the end)", textOfWord)
    .option("--prefix <text>", "only cells whose sort keys have this prefix", textOfWord)
    .option("--reverse", "begin with the last cell; --from stays the lower bound, and --to the upper one")
    .addOption(new Option("--count", "print only how many cells there are").conflicts(["limit", "reverse"]))
    .option("--limit <count>", "print at most this many cells (default: all)");
  withListOptions(range, JSON_VALUES()).action(async (bucket, key, options) =>
    onExit(await (await import("./keys-range.js")).range(bucket, key, options)),
  );
}

function addWriteCommands(program: Command, onExit: OnExit): void {
  const put = declare(program, "put", "store a value", [
    'murmur put users ada \'{"name":"Ada"}\'',
    "murmur put stock tea 100 -j      # the number 100",
    "murmur put users photo --file ada.jpg --content-type image/jpeg",
    "date | murmur put users now --ttl 60s",
  ])
    .argument("<bucket>")
    .addArgument(KEY())
    .argument("[value]", "the value; without it, or with -, it is read from stdin")
    .option("--file <file>", "store the bytes of this file")
    .option("--content-type <type>", CONTENT_TYPE)
    .addOption(AS_JSON())
    .option(
      "--ttl <duration>",
      "delete the value after this time, such as 60s or 2h; none: never (default: the bucket's)",
    )
    .option("--stamp <microseconds>", "the timestamp of the write, in a bucket with clientStamps: true")
    .addOption(
      new Option("--if-absent", "only if the key has no value, in a bucket with writes: agreed").conflicts("ifVersion"),
    )
    .addOption(IF_VERSION());
  withPassedOptions(put, "put");
  withWriteOptions(put).action(async (bucket, key, value, options) =>
    onExit(await (await import("./get-put.js")).put(bucket, key, value, options)),
  );
  const remove = declare(program, "delete", "delete keys, or cells of a key in a row bucket", [
    "murmur delete users ada",
    "murmur keys old | murmur delete old -",
    "murmur delete timelines ada --sort 2026-11-02",
    "murmur delete timelines ada --cells --to 2026",
  ])
    .argument("<bucket>")
    .argument("<keys...>", "one key or several; - reads keys from stdin, in the format of murmur keys")
    .addOption(
      new Option(
        "--cells",
        "delete all cells of the key page by page, or those that --from, --to and --prefix select",
      ).conflicts([...OF_ONE_DELETE]),
    )
    .addOption(IF_VERSION());
  withPassedOptions(remove, "delete");
  withWriteOptions(withCellOptions(remove)).action(async (bucket, keys, options) =>
    onExit(await (await import("./delete.js")).remove(bucket, keys, options)),
  );
  addClearCommand(program, onExit);
  const resolve = declare(program, "resolve", "replace the siblings of a key (its concurrent values) with one value", [
    "murmur resolve carts ada",
    "murmur resolve carts ada --pick 2",
    'murmur resolve carts ada --value \'["book","pen"]\'',
  ])
    .argument("<bucket>")
    .addArgument(KEY())
    .option(
      "--pick <number>",
      "keep the sibling with this number; with --context, only if the siblings are still the same",
    )
    .option("--value <value>", "store this value instead of the siblings")
    .option("--content-type <type>", CONTENT_TYPE)
    .addOption(AS_JSON().conflicts("pick"));
  withWriteOptions(resolve).action(async (bucket, key, options) =>
    onExit(await (await import("./resolve.js")).resolve(bucket, key, options)),
  );
  addCounterCommand(program, onExit);
  addSetCommands(program, onExit);
  addMapCommands(program, onExit);
  addTouchCommand(program, onExit);
}

function withCellOptions(command: Command): Command {
  return command
    .option("--from <sort>", "the first sort key (default: the first of the key)", textOfWord)
    .option("--to <sort>", "stop before this sort key (default: at the end)", textOfWord)
    .option("--prefix <text>", "only cells whose sort keys have this prefix", textOfWord);
}

function addClearCommand(program: Command, onExit: OnExit): void {
  const clear = declare(program, "clear", "clear the cells of a key in a row bucket, in one write", [
    "murmur clear timelines ada --to 2026",
    "murmur clear timelines ada --prefix 2026-11",
    "murmur clear timelines ada",
  ])
    .argument("<bucket>")
    .addArgument(KEY());
  withClusterOptions(withCellOptions(clear).addOption(WRITE_LEVEL()).addOption(TIMEOUT())).action(
    async (bucket, key, options) => onExit(await (await import("./clear.js")).clear(bucket, key, options)),
  );
}

function addCounterCommand(program: Command, onExit: OnExit): void {
  const add = declare(program, "add", "add to a counter, and print its new value", [
    "murmur add visits home 1",
    "murmur add visits home -5",
    "murmur add usage acme 1 --ttl 1h",
  ])
    .argument("<bucket>")
    .addArgument(KEY())
    .argument("[n]", "an integer; it may be negative", "1");
  withEditOptions(add).action(async (bucket, key, by, options) =>
    onExit(await (await import("./add-set-map.js")).add(bucket, key, by, options)),
  );
}

function withEditOptions(command: Command): Command {
  const description = "minimal: do not fetch the new value, which needs the role read, and costs much if it is large";
  return withWriteOptions(
    withExpiryOptions(command).addOption(
      new Option("--return <what>", description).choices(["minimal", "representation"]),
    ),
  );
}

function withExpiryOptions(command: Command): Command {
  const until = "keep the whole key at least until this time, such as 2030-01-01T00:00:00Z";
  return command
    .option(
      "--ttl <duration>",
      "keep the whole key at least for this time, such as 60s or 30d; none: for ever (default: the bucket's)",
    )
    .addOption(new Option("--expires-at <time>", until).conflicts("ttl"));
}

function addTouchCommand(program: Command, onExit: OnExit): void {
  const touch = declare(program, "touch", "extend the life of a counter, set, map or agreed key, if it exists", [
    "murmur touch profiles ada --ttl 30d",
    "murmur touch profiles ada      # by the ttl of the bucket",
  ])
    .argument("<bucket>")
    .addArgument(KEY());
  for (const option of [WRITE_LEVEL, TIMEOUT, SORT, SESSION_FILE, TRACE]) touch.addOption(option());
  withClusterOptions(withExpiryOptions(touch)).action(async (bucket, key, options) =>
    onExit(await (await import("./touch.js")).touch(bucket, key, options)),
  );
}

/** Declares a command that reads a part of a set or a map. */
function declarePart(parent: Command, name: string, description: string, ...lines: string[]): Command {
  const command = declare(parent, name, description, lines).argument("<bucket>").addArgument(KEY());
  return withListOptions(command.addOption(SORT()).addOption(SESSION_FILE()));
}

function addSizeCommand(parent: Command, description: string, line: string, onExit: OnExit): void {
  declarePart(parent, "size", description, line).action(async (bucket, key, options) =>
    onExit(await (await import("./collection-parts.js")).size(bucket, key, options)),
  );
}

function addSetCommands(program: Command, onExit: OnExit): void {
  const set = declare(program, "set", "add elements to a set, remove them, or look them up", [
    "murmur set add tags ada red blue",
    "murmur set remove tags ada red",
  ]).helpCommand(false);
  set.showHelpAfterError("(to store a value, use murmur put)\n(murmur set --help shows examples and options)");
  for (const [change, description] of [
    ["add", "add elements to a set"],
    ["remove", "remove elements from a set; with --context, an element that was added again after that read is kept"],
  ] as const) {
    const lines = [`murmur set ${change} tags ada new`, `murmur set ${change} tags ada red blue`];
    const command = declare(set, change, description, lines)
      .argument("<bucket>")
      .addArgument(KEY())
      .argument("<items...>");
    withEditOptions(command).action(async (bucket, key, items, options) =>
      onExit(await (await import("./add-set-map.js")).editSet(change, bucket, key, items, options)),
    );
  }
  declarePart(
    set,
    "has",
    "print true or false for each element; succeed if the set has all of them",
    "murmur set has tags ada red",
  )
    .argument("<items...>")
    .action(async (bucket, key, items, options) =>
      onExit(await (await import("./collection-parts.js")).has(bucket, key, items, options)),
    );
  addSizeCommand(set, "print the number of elements", "murmur set size tags ada", onExit);
}

function addMapCommands(program: Command, onExit: OnExit): void {
  const map = declare(program, "map", "change fields of a map atomically, or read one", [
    "murmur map set profiles ada name=Ada age=36",
    "murmur map add profiles ada logins=1",
    "murmur map remove profiles ada age",
  ]).helpCommand(false);
  const declareEdit = (name: string, description: string, ...lines: string[]) =>
    declare(map, name, description, lines).argument("<bucket>").addArgument(KEY());
  const set = declareEdit("set", "set fields", "murmur map set profiles ada name=Ada age=36 'langs=[\"en\"]'").argument(
    "<pairs...>",
    "FIELD=VALUE; a VALUE that is valid JSON, such as 36, 1.10 or true, is stored as JSON, and any other as a string; " +
      "2e73600 and '\"36\"' are stored as strings too",
  );
  withEditOptions(set).action(async (bucket, key, pairs, options) =>
    onExit(await (await import("./add-set-map.js")).setFields(bucket, key, pairs, options)),
  );
  const add = declareEdit("add", "add to counters in a map", "murmur map add profiles ada logins=1 credit=-5").argument(
    "<pairs...>",
    "FIELD=N",
  );
  withEditOptions(add).action(async (bucket, key, pairs, options) =>
    onExit(await (await import("./add-set-map.js")).addToFields(bucket, key, pairs, options)),
  );
  const remove = declareEdit("remove", "remove fields", "murmur map remove profiles ada age").argument("<fields...>");
  withEditOptions(remove).action(async (bucket, key, fields, options) =>
    onExit(await (await import("./add-set-map.js")).removeFields(bucket, key, fields, options)),
  );
  const edit = declareEdit(
    "edit",
    "apply several changes at once, as JSON with set, counters, sets, maps or remove",
    'murmur map edit profiles ada \'{"set":{"name":"Ada"},"sets":{"tags":{"add":["new"]}}}\'',
  ).argument("<json>");
  withEditOptions(edit).action(async (bucket, key, json, options) =>
    onExit(await (await import("./add-set-map.js")).editFields(bucket, key, json, options)),
  );
  declarePart(map, "field", "print the value of one field, as JSON", "murmur map field profiles ada name")
    .argument("<field>")
    .action(async (bucket, key, name, options) =>
      onExit(await (await import("./collection-parts.js")).field(bucket, key, name, options)),
    );
  addSizeCommand(map, "print the number of fields", "murmur map size profiles ada", onExit);
}
