/**
 * The process of one node of `murmur up`. It stays in the terminal's process group, so that Ctrl-Z pauses all nodes.
 * When `murmur up` is killed, the IPC channel closes, and the node stops by itself.
 */
import { join } from "node:path";
import { hasTag } from "../../machine/system/own-messages.js";
import type { Faults } from "../../testing/fault-transport.js";
import { isStartupReport } from "../../testing/node-messages.js";
import { Forked } from "../../testing/processes.js";
import { type ReadyReport, STARTED_BY_UP, type StartupReport } from "./startup-report.js";

const MAIN_FILE = join(import.meta.dirname, "../main.js");

/** How a process ended, for messages. */
type Ending = string;

/** One process of a node, from its start to its exit. */
interface Life {
  readonly child: Forked;
  readonly started: Promise<StartupReport>;
  readonly ready: Promise<ReadyReport>;
  readonly ended: Promise<Ending>;
}

export class NodeProcess {
  state: "starting" | "running" | "paused" | "down" = "starting";
  /** The node's last process was ended by `kill`. */
  wasKilled = false;
  private life: Life;
  private isStopped = false;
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

  /** Sets the only listener for the exits of the node. The listener also hears of an exit that has come before. */
  onEnd(listener: (ending: Ending) => void): void {
    this.endListener = listener;
    if (this.state === "down") void this.ended.then(listener);
  }

  /** Stops the node for good: it cannot be restarted. */
  stop(signal: "SIGTERM" | "SIGKILL"): void {
    this.isStopped = true;
    const { child } = this.life;
    if (this.state === "down") return;
    this.resume();
    if (signal === "SIGTERM") child.terminate();
    else child.signal(signal);
  }

  async kill(): Promise<void> {
    this.wasKilled = true;
    this.life.child.signal("SIGKILL");
    await this.ended;
  }

  /** Starts the node again after its exit. Rejects with the node's reason if it cannot start. */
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
    this.life.child.signal("SIGSTOP");
    this.state = "paused";
  }

  resume(): void {
    if (this.state !== "paused") return;
    this.life.child.signal("SIGCONT");
    this.state = "running";
  }

  /** Resolves when the faults are in effect. A paused node gets them when it goes on. They end with the process. */
  async setFaults(faults: Faults): Promise<void> {
    if (this.state !== "running" && this.state !== "paused") return;
    const confirmed = this.life.child.command({ kind: "fault", faults });
    if (this.state === "running") await confirmed;
  }

  private begin(): Life {
    const options = { env: { [STARTED_BY_UP]: "1" }, inheritsSettings: true, onLine: this.onLine };
    const child = new Forked(MAIN_FILE, ["node", this.id, ...this.argv], options);
    const ended = child.ended.then((ending) => {
      this.state = "down";
      this.endListener(ending);
      return ending;
    });
    const started = child.firstMessage<StartupReport>(isStartupReport).then(async (report): Promise<StartupReport> => {
      if (report === undefined)
        return { type: "failed", message: `${await ended}: ${child.lastLines.split("\n").at(-1)}` };
      if (report.type !== "failed" && !child.hasEnded) this.state = "running";
      return report;
    });
    const ready = child.nextMessage<ReadyReport>(hasTag("type", ["ready"]));
    return { child, started, ready, ended };
  }
}
