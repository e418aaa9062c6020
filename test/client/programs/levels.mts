/** The consistency levels that compile, and those that do not. typed.long.ts compiles this program, and nothing runs it. */
import { type Consistency, type ConsistencyLevel, type GetOptions, MurmurClient } from "murmurdb/client";

enum Levels {
  Strong = "QUORUM",
}

declare function setting<Value>(name: string): Value;

export function spellsLevels<Named extends ConsistencyLevel, Options extends GetOptions>(
  given: { text: string; optional?: string; level: Consistency; named: Named; options: Options; branded: string & { id: 1 } },
): void {
  let db = new MurmurClient({ nodes: [], consistency: "local_quorum" });
  db = new MurmurClient("http://127.0.0.1:8101", { r: given.text, w: 2 });
  const users = db.bucket<{ name: string }>("users", { consistency: given.text });
  const { text, level, named, options, branded } = given;
  void users.get("k", { consistency: "quorum" });
  void users.get("k", { consistency: "Quorum", single: true });
  void users.get("k", { consistency: "2" });
  void users.get("k", { consistency: 2 });
  void users.get("k", { consistency: text });
  void users.get("k", { consistency: given.optional ?? "one" });
  void users.get("k", { consistency: level });
  void users.get("k", { consistency: named });
  void users.get("k", { consistency: branded });
  void users.get("k", { consistency: Levels.Strong });
  void users.get("k", { consistency: text === "" ? "one" : 2 });
  void users.get("k", { r: "one", w: "all" });
  void users.get("k", { r: "one", w: text });
  void users.get("k", { r: 1, w: "all" });
  void users.get("k", options);
  void users.get("k", setting("reads"));
  void users.get("k", { consistency: setting("level") });
  void db.batch({ reads: [], consistency: { read: "one", write: level } }, { r: "two" });

  // @ts-expect-error
  new MurmurClient({ nodes: [], consistency: "QUOROM" });
  // @ts-expect-error
  db.bucket("users", { consistency: "localQuorum" });
  // @ts-expect-error
  void users.get("k", { consistency: "QUOROM" });
  // @ts-expect-error
  void users.put("k", { name: "Ada" }, { r: "one", w: "QUOROM" });
  // @ts-expect-error
  void users.delete("k", { consistency: text === "" ? "ONE" : "SERIAL" });
  // @ts-expect-error
  void users.index("byName").find({ consistency: "QUOROM" });
  // @ts-expect-error
  void db.session().bucket("visits").add("k", 1, { consistency: "QUOROM" });
  // @ts-expect-error
  void db.batch({ reads: [], consistency: "QUOROM" });
  // @ts-expect-error
  void db.createBucket("users", { consistency: { read: "ONE", write: "QUOROM" } });
}

