/**
 * Tools to run the processes of a test cluster: `Forked` is a child process, `within` and `untilNone` wait with a
 * deadline, and `freePorts` finds ports.
 */

import { type ChildProcess, fork } from "node:child_process";
import { randomInt } from "node:crypto";
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { createServer, type Server } from "node:net";
import { createInterface } from "node:readline";
import { finished, type Readable } from "node:stream";
import { clearTimeout, setTimeout } from "../client/time/real-timers.js";
import { hasTag, type IsOwn, nextOwnMessage, onOwnMessage } from "../machine/system/own-messages.js";
import type { Command, Confirmation, Numbered } from "./node-messages.js";

/** The wait between two checks of `untilNone`. */
const REPEAT_MS = 10;

/**
 * The result of `work`, or an error if it takes too long: the complaint, and below it the log lines that may explain
 * it. The timer keeps this process alive while it waits; nothing else of a cluster does.
 */
export async function within<Result>(
  timeoutMs: number,
  work: Promise<Result>,
  complaint: () => string,
  lines: () => string = () => "",
): Promise<Result> {
  let timer: NodeJS.Timeout | undefined;
  const overdue = new Promise<never>((_, reject) => {
    const onOverdue = () => reject(new Error(`${complaint()}: given up after ${timeoutMs} ms\n${lines()}`.trimEnd()));
    timer = setTimeout(onOverdue, timeoutMs);
  });
  try {
    return await Promise.race([work, overdue]);
  } finally {
    clearTimeout(timer);
  }
}

/** Calls `ask` again and again until it returns no more complaints. */
export async function untilNone(
  timeoutMs: number,
  ask: () => Promise<readonly string[]>,
  lines: () => string,
): Promise<void> {
  let complaints: readonly string[] = [];
  let isOver = false;
  const asking = async () => {
    while (!isOver) {
      complaints = await ask();
      if (complaints.length === 0) return;
      await new Promise((resolve) => setTimeout(resolve, REPEAT_MS));
    }
  };
  try {
    await within(timeoutMs, asking(), () => complaints.join("; "), lines);
  } finally {
    isOver = true;
  }
}

/** The folder of the compiled files that run as processes of a test cluster. */
export const processFiles = { folder: "" };

/** The entry of the package calls this, because ES modules and CommonJS know their folder by different names. */
export function locateProcessFiles(folder: string): void {
  processFiles.folder = folder;
}

interface ForkOptions {
  /** Variables that the child gets in addition to the environment of this process. */
  readonly env?: Readonly<Record<string, string>>;
  /** Whether the child gets a process group of its own, so that Ctrl-C in a terminal does not reach it. */
  readonly detached?: boolean;
  /** The child gets the flags and NODE_OPTIONS of this process, as the nodes of `murmur up` must. */
  readonly inheritsSettings?: boolean;
  /** Called with each line of the child's log. */
  readonly onLine?: (line: string) => void;
}

const LINES_KEPT = 30;
/** A killed process usually ends at once, but the system may be busy. */
const END_TIMEOUT_MS = 10_000;

/**
 * A child process, with the end of its log.
 *
 * By default it gets none of the settings with which this process was started: no flags (--inspect, --test, loaders),
 * no NODE_OPTIONS, no arguments. The variable MURMUR_TEST_NODE_FLAGS gives it flags of its own.
 */
export class Forked {
  /** Resolves with how the process ended, in words, after the last line of its log. */
  readonly ended: Promise<string>;
  hasEnded = false;
  private readonly lines: string[] = [];
  private readonly child: ChildProcess;
  private commandsSent = 0;
  /** For each command that the process has not confirmed yet, by its number, the function that ends the wait. */
  private readonly unconfirmed = new Map<number, (confirmation: Confirmation) => void>();

  constructor(file: string, argv: readonly string[], options: ForkOptions = {}) {
    // In watch mode the child would report its modules, and crash if it loads one after this process has ended.
    const { WATCH_REPORT_DEPENDENCIES: _watch, ...unwatched } = process.env;
    const { NODE_OPTIONS: _options, NODE_V8_COVERAGE: _coverage, ...inherited } = unwatched;
    this.child = fork(file, argv, {
      env: { ...(options.inheritsSettings ? unwatched : inherited), ...options.env },
      execArgv: options.inheritsSettings ? process.execArgv : (process.env.MURMUR_TEST_NODE_FLAGS?.match(/\S+/g) ?? []),
      detached: options.detached ?? false,
      serialization: "advanced",
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    });
    createInterface({ input: this.child.stderr as NodeJS.ReadableStream }).on("line", (line) => {
      this.lines.push(line);
      if (this.lines.length > LINES_KEPT) this.lines.shift();
      options.onLine?.(line);
    });
    onOwnMessage(this.child, hasTag("kind", ["done"]), (message: Confirmation) => {
      this.unconfirmed.get(message.number)?.(message);
      this.unconfirmed.delete(message.number);
    });
    this.ended = new Promise<string>((resolve) => {
      const onEnd = () => resolve(this.child.signalCode ?? `exit code ${this.child.exitCode}`);
      this.child.once("close", onEnd);
      // Node.js emits no "close" once the parent has closed the channel, as `terminate` does on Windows.
      this.child.once("exit", () => this.child.connected || finished(this.child.stderr as Readable, onEnd));
      // This event also comes when a message is sent to a dead process. Only without a pid did the start fail.
      this.child.on("error", (error) => this.child.pid === undefined && resolve(error.message));
    }).then((ending) => {
      this.hasEnded = true;
      return ending;
    });
  }

  get pid(): number | undefined {
    return this.child.pid;
  }

  get exitCode(): number | null {
    return this.child.exitCode;
  }

  /** The last lines of the child's log. */
  get lastLines(): string {
    return this.lines.join("\n");
  }

  /** The first such message from now on; undefined if the process ends without one. */
  firstMessage<Message>(isOwn: IsOwn): Promise<Message | undefined> {
    return Promise.race([this.nextMessage<Message>(isOwn), this.ended.then(() => undefined)]);
  }

  /** Like `firstMessage`, but stays pending if the process ends. */
  nextMessage<Message>(isOwn: IsOwn): Promise<Message> {
    return nextOwnMessage(this.child, isOwn);
  }

  send(message: object): void {
    if (this.child.connected) this.child.send(message);
  }

  /**
   * Sends a command to the process of a node. Resolves when the node has confirmed it, or with undefined when
   * the process has ended.
   */
  command(command: Command): Promise<Confirmation | undefined> {
    const number = ++this.commandsSent;
    const confirmed = new Promise<Confirmation>((resolve) => this.unconfirmed.set(number, resolve));
    this.send({ ...command, number } satisfies Numbered);
    return Promise.race([confirmed, this.ended.then(() => undefined)]);
  }

  /** Asks a node to stop in order. On Windows every signal kills at once, but a node also stops when its channel closes. */
  terminate(): void {
    if (process.platform === "win32" && this.child.connected) this.child.disconnect();
    else this.signal("SIGTERM");
  }

  signal(signal: NodeJS.Signals): void {
    if (!this.hasEnded) this.child.kill(signal);
  }

  /** Kills the process, even if it is paused, and waits for its end. */
  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await within(END_TIMEOUT_MS, this.ended, () => `process ${this.pid} does not end when killed`);
  }

  /** Allows this process to end while the child still runs. The child then gets the event "disconnect". */
  unref(): void {
    this.child.unref();
    this.child.channel?.unref();
    (this.child.stderr as unknown as { unref(): void } | null)?.unref();
  }
}

/**
 * The range of ports for nodes. It lies below the range that operating systems use for outgoing connections. Otherwise
 * the port of a killed node could be taken by such a connection before the node starts again.
 */
const PORT_MIN = 16_384;
const PORT_MAX = 32_767;
/** The search ends after so many ports that are taken. */
const MISSES_MAX = 1000;

/**
 * Ports that this process has given to a cluster, which may not listen on them at present. Each is reserved by a UDP
 * socket with the same number: nodes use TCP alone, tests in other processes see it, and it ends with this process.
 */
const given = new Map<number, Socket>();

/** Finds different free ports of the loopback address. All nodes need their ports before the first of them starts. */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  for (let misses = 0; ports.length < count;) {
    const port = randomInt(PORT_MIN, PORT_MAX + 1);
    if (await reserve(port)) ports.push(port);
    else if (++misses > MISSES_MAX) throw new Error(`found no free port between ${PORT_MIN} and ${PORT_MAX}`);
  }
  return ports;
}

/** Allows other clusters to use these ports again. */
export function releasePorts(ports: readonly number[]): void {
  for (const port of ports) {
    given.get(port)?.close();
    given.delete(port);
  }
}

/** Reserves a port. Returns false if it is in use, or reserved by any process. */
export async function reserve(port: number): Promise<boolean> {
  if (given.has(port)) return false;
  const socket = createSocket("udp4").unref();
  given.set(port, socket);
  // A sandbox may forbid UDP. Then only this process knows of the reservation.
  const isOurs = await once(socket.bind({ port, address: "127.0.0.1", exclusive: true }), "listening").then(
    () => true,
    (error: NodeJS.ErrnoException) => error.code !== "EADDRINUSE",
  );
  if (isOurs && (await isFree(port))) return true;
  releasePorts([port]);
  return false;
}

async function isFree(port: number): Promise<boolean> {
  const server: Server = createServer();
  try {
    await once(server.listen(port, "127.0.0.1"), "listening");
  } catch {
    return false;
  }
  await once(server.close(), "close");
  return true;
}
