/** Which log lines of its nodes `murmur up` shows, and when. */
import assert from "node:assert/strict";
import { mock, test } from "node:test";
import { NodeLogs } from "../../src/cli/run/up.js";

test("a slow start shows the warnings of the nodes, and holds back the other lines until it ends", () => {
  const shown: string[] = [];
  const write = mock.method(process.stderr, "write", (text: string) => shown.push(text.trim()) > 0);
  const logs = new NodeLogs();
  const take = (...lines: string[]) => {
    for (const line of lines) logs.take(line);
  };
  const taken = () => shown.splice(0);
  try {
    take("n1: warning: the store is copied", "n1: hello");
    assert.deepEqual(taken(), []);
    logs.showWarningsSoFar();
    assert.deepEqual(taken(), ["n1: warning: the store is copied"]);
    take("n1: error: writes may be lost");
    logs.showWarningsSoFar();
    assert.deepEqual(taken(), ["n1: error: writes may be lost"]);
    take("n2: warning: late", "n2: hello");
    assert.deepEqual(taken(), []);
    logs.showAll();
    take("n2: warning: later");
    assert.deepEqual(taken(), ["n1: hello", "n2: warning: late", "n2: hello", "n2: warning: later"]);
  } finally {
    write.mock.restore();
  }
});

test("a node that goes down is one line, whatever the others log, and so is its return", (context) => {
  const shown: string[] = [];
  context.mock.method(process.stderr, "write", (text: string) => shown.push(text.trim()) > 0);
  const logs = new NodeLogs();
  logs.showAll();
  for (const news of [
    "n2 is up",
    'lost the connection to a peer  peer="n2"',
    "n2 is suspected to be down: it answers neither this node nor its helpers",
    "warning: n2 does not answer and counts as down",
    'warning: n2 counts as dead: it has not answered any node since it was suspected  peer="n2"',
    "n2 is up",
  ]) {
    for (const node of ["n1", "n3"]) logs.take(`12:00:00 ${node}: ${news}`);
  }
  assert.deepEqual(shown, ["12:00:00 n2 is down", "12:00:00 n2 is up again"]);
});
