/**
 * The process of one node of `murmur up`. It stays in the terminal's process group, so that Ctrl-Z pauses all nodes.
 * When `murmur up` is killed, the IPC channel closes, and the node stops by itself.
 */
import { type ChildProcess, fork } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { Faults } from "../../testing/fault-transport.js";
import type { NodeMessage, Numbered } from "../../testing/node-messages.js";
import { type StartupReport, type ReadyReport, STARTED_BY_UP } from "./startup-report.js";

const MAIN_FILE = fileURLToPath(new URL("../main.js", import.meta.url));

/** How a process ended, for messages. */
type Ending = string;

/** One life of a node, from a start to its end. */
interface Life {
  readonly child: ChildProcess;
  readonly started: Promise<StartupReport>;
  readonly ready: Promise<ReadyReport>;
  readonly ended: Promise<Ending>;
}

export class NodeProcess {
  state: "starting" | "running" | "paused" | "down" = "starting";
  /** Its last end came from `kill`. */
  wasKilled = false;
  private life: Life;
  private isStopped = false;
  private commands = 0;
  private endListener: (ending: Ending) => void = () => {};

  /** `onLine` gets each line of the node's log. */
  constructor(
    readonly id: string,
    private readonly argv: readonly string[],
    private readonly onLine: (line: string) => void,
  ) {
    this.life = this.begin();
  }

  /** The first report of the node: it has started, or cannot start. */
  get started(): Promise<StartupReport> {
    return this.life.started;
  }

  get ready(): Promise<ReadyReport> {
    return this.life.ready;
  }

  get ended(): Promise<Ending> {
    return this.life.ended;
  }

  get pid(): number | undefined {
    return this.life.child.pid;
  }

  /** Sets the only listener. It also hears of an end that has come before. */
  onEnd(listener: (ending: Ending) => void): void {
    this.endListener = listener;
    if (this.state === "down") void this.ended.then(listener);
  }

  /** Stops it for good. */
  stop(signal: "SIGTERM" | "SIGKILL"): void {
    this.isStopped = true;
    const { child } = this.life;
    if (this.state === "down") return;
    this.resume();
    // On Windows every signal kills at once. A node stops in order when its channel closes, too.
    if (signal === "SIGTERM" && process.platform === "win32" && child.connected) child.disconnect();
    else child.kill(signal);
  }

  async kill(): Promise<void> {
    this.wasKilled = true;
    this.life.child.kill("SIGKILL");
    await this.ended;
  }

  /** Starts it again after its end. Rejects with the node's reason if it cannot start. */
  async restart(): Promise<void> {
    if (this.isStopped) throw new Error("the cluster is stopping");
    this.state = "starting";
    this.wasKilled = false;
    this.life = this.begin();
    const report = await this.started;
    if (report.type !== "failed") return;
    await this.ended;
    throw new Error(report.message);
  }

  pause(): void {
    if (process.platform === "win32") throw new Error("Windows cannot pause a process; cut the node off instead");
    if (this.isStopped) return;
    this.life.child.kill("SIGSTOP");
    this.state = "paused";
  }

  resume(): void {
    if (this.state !== "paused") return;
    this.life.child.kill("SIGCONT");
    this.state = "running";
  }

  /** Resolves when the faults are in effect. A paused node gets them when it goes on. They end with the process. */
  async setFaults(faults: Faults): Promise<void> {
    const { child, ended } = this.life;
    if (this.state !== "running" && this.state !== "paused") return;
    const command: Numbered = { kind: "fault", faults, number: ++this.commands };
    const done = new Promise<void>((resolve) => {
      const listen = (message: NodeMessage) => {
        if (message.kind !== "done" || message.number !== command.number) return;
        child.off("message", listen);
        resolve();
      };
      child.on("message", listen);
    });
    child.send(command, () => {});
    if (this.state === "running") await Promise.race([done, ended]);
  }

  private begin(): Life {
    const env = { ...process.env, [STARTED_BY_UP]: "1" };
    const child = fork(MAIN_FILE, ["node", this.id, ...this.argv], { env, stdio: ["ignore", "ignore", "pipe", "ipc"] });
    let lastLine = "";
    createInterface({ input: child.stderr as NodeJS.ReadableStream }).on("line", (line) => {
      lastLine = line;
      this.onLine(line);
    });
    const ended = new Promise<Ending>((resolve) => {
      child.once("error", (error) => resolve(error.message));
      // "close" comes after the last line of the log, "exit" may come before.
      child.once("close", (code, signal) => resolve(signal ?? `exit code ${code}`));
    }).then((ending) => {
      this.state = "down";
      this.endListener(ending);
      return ending;
    });
    const reported = new Promise<StartupReport>((resolve) =>
      child.once("message", (report: StartupReport) => {
        if (report.type !== "failed") this.state = "running";
        resolve(report);
      }),
    );
    const ready = new Promise<ReadyReport>((resolve) =>
      child.on("message", (report: StartupReport) => {
        if (report.type === "ready") resolve(report);
      }),
    );
    const endedFirst = ended.then((ending) => ({ type: "failed" as const, message: `${ending}: ${lastLine}` }));
    return { child, started: Promise.race([reported, endedFirst]), ready, ended };
  }
}
