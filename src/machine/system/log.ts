/**
 * The log of one node, on stderr: as JSON for machines, or as plain lines for people. Only this module uses pino.
 *
 * A reader of the log may stop reading, such as a paused terminal or a stuck log shipper. That must not stop the node.
 * So lines wait in memory, up to a limit, and beyond that they are dropped and counted.
 */
import { pino } from "pino";
import type { Log, LogLevel } from "../../core/ports.js";

export type LogFormat = "json" | "line";

const LEVELS: Readonly<Record<number, string>> = { 20: "debug: ", 40: "warning: ", 50: "error: " };
const WAITING_BYTES_MAX = 1024 * 1024;

export function openLog(node: string, format: LogFormat): Log {
  process.stderr.on("error", () => {});
  unblockTerminal();
  let dropped = 0;
  const write = (json: string) => {
    if (process.stderr.writableLength > WAITING_BYTES_MAX) {
      dropped++;
      return;
    }
    if (dropped > 0) {
      const lines = dropped;
      dropped = 0;
      logger.warn({ lines }, "lines of this log were dropped, because nothing read it");
    }
    process.stderr.write(format === "json" ? json : `${lineOf(JSON.parse(json), node)}\n`);
  };
  // `time` and `level` are numbers, for programs. People search for `timestamp` and `severity`.
  const timestamp = () => {
    const now = new Date();
    return `,"time":${now.getTime()},"timestamp":"${now.toISOString()}"`;
  };
  const formatters = { level: (severity: string, level: number) => ({ level, severity }) };
  const logger = pino({ base: { node }, timestamp, formatters }, { write });
  return {
    get level() {
      return logger.level as LogLevel;
    },
    set level(level) {
      logger.level = level;
      const isLogged = logger.isLevelEnabled("debug");
      this.debug = isLogged ? (sentence, facts = {}) => logger.debug(facts, sentence) : undefined;
    },
    debug: undefined,
    info: (sentence, facts = {}) => logger.info(facts, sentence),
    warn: (sentence, facts = {}) => logger.warn(facts, sentence),
    error: (sentence, facts = {}) => logger.error(facts, sentence),
  };
}

/** Node.js writes to a terminal synchronously, and would wait for one that is paused. */
function unblockTerminal(): void {
  if (!process.stderr.isTTY) return;
  const { _handle: handle } = process.stderr as { _handle?: { setBlocking?(isBlocking: boolean): void } };
  handle?.setBlocking?.(false);
}

/** Formats a record for people, such as `12:03:09 n1: n2 is up  layout=1`. */
function lineOf(record: Record<string, unknown>, node: string): string {
  const {
    level,
    severity: _severity,
    time,
    timestamp: _timestamp,
    msg,
    node: _node,
    pid: _pid,
    hostname: _hostname,
    ...facts
  } = record;
  const clock = new Date(Number(time)).toTimeString().slice(0, 8);
  const details = Object.entries(facts).map(([name, value]) => ` ${name}=${JSON.stringify(value)}`);
  const line = `${clock} ${node}: ${LEVELS[Number(level)] ?? ""}${msg}${details.length > 0 ? " " : ""}${details.join("")}`;
  return line.replace(/\p{Cc}/gu, " ");
}
