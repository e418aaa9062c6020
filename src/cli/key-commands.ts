/**
 * The commands that read and write keys, with their arguments, options and help texts.
 */

import { type Command, Option } from "commander";
import {
  CONFIG,
  CONTENT_TYPE,
  declare,
  FENCE,
  IF_VERSION,
  JSON_VALUES,
  KEY,
  KEYS_FORMAT,
  NODE,
  type OnExit,
  READ_LEVEL,
  SORT,
  TIMEOUT,
  TRACE,
  withClusterOptions,
  withListOptions,
  withWriteOptions,
} from "./options.js";
import { usage } from "./shared/exit.js";
import { textOfWord } from "./shared/one-line.js";

export function addKeyCommands(program: Command, onExit: OnExit): void {
  const get = declare(program, "get", "print the value of a key, or of several keys", [
    "murmur get users ada",
    "murmur get users ada --consistency ONE --hedge p95 --trace",
    "murmur get users ada --replicas",
    "murmur get users ada grace alan",
    "cut -f1 names.tsv | murmur get users - --json",
  ])
    .argument("<bucket>")
    .argument(
      "<keys...>",
      "one key prints its value alone, several print a line KEY, tab, VALUE each; - reads keys from stdin, in the format of murmur keys",
    )
    .addOption(READ_LEVEL())
    .addOption(TIMEOUT())
    .option(
      "--hedge <policy>",
      "when to call one more replica, such as p95, 10ms, tied or never (default: the bucket's policy)",
    )
    .addOption(SORT())
    .option("--merge <when>", "never: print siblings as they are, even if the bucket has a merge function")
    .addOption(TRACE())
    .addOption(
      new Option("--replicas", "show what each owner holds, with stamp and writer, and repair nothing").conflicts([
        ...["consistency", "hedge", "merge", "trace"],
      ]),
    );
  withClusterOptions(get, JSON_VALUES()).action(async (bucket, keys, options) => {
    const key = textOfWord(keys[0]);
    if (keys.length > 1 || keys[0] === "-")
      onExit(await (await import("./keys/get-many.js")).getMany(bucket, keys, options));
    else if (options.replicas) onExit(await (await import("./keys/replicas.js")).getReplicas(bucket, key, options));
    else onExit(await (await import("./keys/get-put.js")).get(bucket, key, options));
  });
  addListCommands(program, onExit);
  addWriteCommands(program, onExit);
  addLockCommand(program, onExit);
}

function addListCommands(program: Command, onExit: OnExit): void {
  const keys = declare(program, "keys", "list the keys of a bucket, one a line", [
    "murmur keys users",
    "murmur keys users --prefix tmp: --limit 10 --json",
    "murmur keys users | murmur get users -",
    "murmur keys users -0 | xargs -0 murmur delete users --",
  ])
    .addHelpText("after", KEYS_FORMAT)
    .argument("<bucket>")
    .option("--prefix <text>", "only keys that begin with this text", textOfWord)
    .option("--limit <count>", "print at most this many keys (default: all)")
    .option("--after <token>", "continue a listing that ended with this token")
    .addOption(
      new Option("-0, --null", "end each key with a zero byte instead of a line break, for xargs -0").conflicts("json"),
    );
  withListOptions(keys).action(async (bucket, options) =>
    onExit(await (await import("./keys/keys-range.js")).list(bucket, options)),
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
    .option("--prefix <text>", "only cells whose sort keys begin with this text", textOfWord)
    .option("--reverse", "begin with the last cell; --from stays the lower bound, and --to the upper one")
    .addOption(new Option("--count", "print only how many cells there are").conflicts(["limit", "reverse"]))
    .option("--limit <count>", "print at most this many cells (default: all)");
  withListOptions(range, JSON_VALUES()).action(async (bucket, key, options) =>
    onExit(await (await import("./keys/keys-range.js")).range(bucket, key, options)),
  );
}

function addWriteCommands(program: Command, onExit: OnExit): void {
  const put = declare(program, "put", "store a value", [
    'murmur put users ada \'{"name":"Ada"}\'',
    "murmur put users photo --file ada.jpg --content-type image/jpeg",
    "date | murmur put users now --ttl 60s",
  ])
    .argument("<bucket>")
    .addArgument(KEY())
    .argument("[value]", "the value; without it, or with -, it is read from stdin")
    .option("--file <file>", "store the bytes of this file")
    .option("--content-type <type>", CONTENT_TYPE)
    .option("--ttl <duration>", "delete the value after this time, such as 60s or 2h")
    .option("--stamp <microseconds>", "the timestamp of the write, in a bucket with clientStamps: true")
    .addOption(
      new Option("--if-absent", "only if the key has no value, in a bucket with writes: agreed").conflicts("ifVersion"),
    )
    .addOption(IF_VERSION())
    .addOption(FENCE());
  withWriteOptions(put).action(async (bucket, key, value, options) =>
    onExit(await (await import("./keys/get-put.js")).put(bucket, key, value, options)),
  );
  const remove = declare(program, "delete", "delete keys, or cells of a key in a row bucket", [
    "murmur delete users ada",
    "murmur keys old | murmur delete old -",
    "murmur delete timelines ada --sort 2026-11-02",
    "murmur delete timelines ada --cells",
  ])
    .argument("<bucket>")
    .argument("<keys...>", "one key or several; - reads keys from stdin, in the format of murmur keys")
    .addOption(
      new Option("--cells", "delete all cells of the key").conflicts([
        ...["sort", "context", "idempotencyKey", "trace", "ifVersion", "fence"],
      ]),
    )
    .addOption(IF_VERSION())
    .addOption(FENCE());
  withWriteOptions(remove).action(async (bucket, keys, options) =>
    onExit(await (await import("./keys/delete.js")).remove(bucket, keys, options)),
  );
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
    .option("--content-type <type>", CONTENT_TYPE);
  withWriteOptions(resolve).action(async (bucket, key, options) =>
    onExit(await (await import("./keys/resolve.js")).resolve(bucket, key, options)),
  );
  addCounterCommand(program, onExit);
  addSetCommands(program, onExit);
  addMapCommands(program, onExit);
}

function addCounterCommand(program: Command, onExit: OnExit): void {
  const add = declare(program, "add", "add to a counter, and print its new value", [
    "murmur add visits home 1",
    "murmur add visits home -5",
  ])
    .argument("<bucket>")
    .addArgument(KEY())
    .argument("[n]", "an integer; it may be negative", "1");
  withWriteOptions(add).action(async (bucket, key, by, options) =>
    onExit(await (await import("./keys/add-set-map.js")).add(bucket, key, by, options)),
  );
}

function addSetCommands(program: Command, onExit: OnExit): void {
  const set = declare(program, "set", "add elements to a set, or remove them", [
    "murmur set add tags ada red blue",
    "murmur set remove tags ada red",
  ]).helpCommand(false);
  for (const [change, description] of [
    ["add", "add elements to a set"],
    ["remove", "remove elements from a set; with --context, one that was added again after that read stays"],
  ] as const) {
    const lines = [`murmur set ${change} tags ada new`, `murmur set ${change} tags ada red blue`];
    const command = declare(set, change, description, lines)
      .argument("<bucket>")
      .addArgument(KEY())
      .argument("<items...>");
    withWriteOptions(command).action(async (bucket, key, items, options) =>
      onExit(await (await import("./keys/add-set-map.js")).editSet(change, bucket, key, items, options)),
    );
  }
}

function addMapCommands(program: Command, onExit: OnExit): void {
  const map = declare(program, "map", "change fields of a map: all of them, or none", [
    "murmur map set profiles ada name=Ada age=36",
    "murmur map add profiles ada logins=1",
    "murmur map remove profiles ada age",
  ]).helpCommand(false);
  const declareEdit = (name: string, description: string, ...lines: string[]) =>
    declare(map, name, description, lines).argument("<bucket>").addArgument(KEY());
  const set = declareEdit("set", "set fields", "murmur map set profiles ada name=Ada age=36 'langs=[\"en\"]'").argument(
    "<pairs...>",
    "FIELD=VALUE; a VALUE that is valid JSON, such as 36, 1.10 or true, is stored as JSON, and any other as text; " +
      "so are 2e73600 and '\"36\"'",
  );
  withWriteOptions(set).action(async (bucket, key, pairs, options) =>
    onExit(await (await import("./keys/add-set-map.js")).setFields(bucket, key, pairs, options)),
  );
  const add = declareEdit("add", "add to counters in a map", "murmur map add profiles ada logins=1 credit=-5").argument(
    "<pairs...>",
    "FIELD=N",
  );
  withWriteOptions(add).action(async (bucket, key, pairs, options) =>
    onExit(await (await import("./keys/add-set-map.js")).addToFields(bucket, key, pairs, options)),
  );
  const remove = declareEdit("remove", "remove fields", "murmur map remove profiles ada age").argument("<fields...>");
  withWriteOptions(remove).action(async (bucket, key, fields, options) =>
    onExit(await (await import("./keys/add-set-map.js")).removeFields(bucket, key, fields, options)),
  );
  const edit = declareEdit(
    "edit",
    "apply several changes at once, as JSON with set, counters, sets, maps or remove",
    'murmur map edit profiles ada \'{"set":{"name":"Ada"},"sets":{"tags":{"add":["new"]}}}\'',
  ).argument("<json>");
  withWriteOptions(edit).action(async (bucket, key, json, options) =>
    onExit(await (await import("./keys/add-set-map.js")).editFields(bucket, key, json, options)),
  );
}

const LOCK_HELP = `
The lock is renewed while the command runs, and given back when it ends. The command finds the fencing token in
MURMUR_FENCE, and gets the signals that murmur lock gets. If the lock is lost, the command gets SIGTERM, and SIGKILL a
tenth of --ttl later.

Exit codes: that of the command; 75 another process holds the lock; 76 the lock was lost; 126 or 127 the command cannot
run. Before the command has started, also those of murmur, such as 5 for a cluster that does not answer.`;

function addLockCommand(program: Command, onExit: OnExit): void {
  declare(program, "lock", "run a command while holding a lock, so that it runs on one machine at a time", [
    "murmur lock locks nightly -- ./backup.sh",
    "murmur lock locks migrate --wait 10m -- npm run migrate",
    "murmur lock locks report --held-exit-code 0 -- sh -c 'murmur put locks last done --fence $MURMUR_FENCE'",
  ])
    .usage("[options] <bucket> <name> -- <command...>")
    .addHelpText("after", LOCK_HELP)
    .argument("<bucket>", "a bucket with writes: agreed")
    .argument("<name>", "the name of the lock, which is a key", textOfWord)
    .argument("<command...>", "a program and its arguments; no shell reads them")
    .option("--ttl <duration>", "how long the lock stays after its holder has died", "30s")
    .option("--wait <duration>", "how long to wait for the lock, such as 5m or forever (default: not at all)")
    .option("--held-exit-code <code>", "the exit code if another process holds the lock; with 0 nothing is printed")
    .addOption(CONFIG())
    .addOption(NODE())
    .action(async (bucket, name, words, options) => {
      // Without the dashes, options of the command would be taken for those of murmur.
      const { rawArgs } = program as Command & { rawArgs: readonly string[] };
      if (!rawArgs.slice(0, -words.length).includes("--") || words[0] === "") {
        throw usage("the command goes behind --, such as: murmur lock locks nightly -- ./backup.sh");
      }
      onExit(await (await import("./keys/lock.js")).lock(bucket, name, words, options));
    });
}
