/** The parser of Server-Sent Events, which the client, the command and the dashboard share. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EventParser } from "../../src/util/event-parser.js";

test("the events are the same with each kind of line end, wherever the stream is split", () => {
  const lines = [": alive", "", "event: hello", "data: 1", "data:2", "", "id: 7", "data: 3", "", "data: open", ""];
  for (const lineEnd of ["\n", "\r\n", "\r"]) {
    const text = lines.join(lineEnd);
    for (let split = 0; split <= text.length; split++) {
      const events: string[] = [];
      const parser = new EventParser((name, data) => events.push(`${name} ${data}`));
      for (const part of [text.slice(0, split), "", text.slice(split)]) parser.push(part);
      assert.deepEqual(events, ["hello 1\n2", "message 3"]);
      assert.equal(parser.pending, "open".length);
    }
  }
});
