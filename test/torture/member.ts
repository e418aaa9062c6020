/** A node of a torture run: its process, its folder, and the clock error and boot id that it starts with. */
import { cpSync, createWriteStream, renameSync, rmSync, type WriteStream } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Forked, within } from "../../src/testing/processes.js";
import type { NodeTask, NodeWord } from "./node-process.js";

const PROCESS_FILE = fileURLToPath(new URL("./node-process.js", import.meta.url));
const DEADLINE_MS = 60_000;

export class Member {
  /** Used from the next start on. */
  wallOffsetMs = 0;
  bootId = "boot 1";
  private isPaused = false;
  private isReady = false;
  private forked: Forked | undefined;
  private isEndExpected = false;
  private boots = 1;
  private readonly log: WriteStream;

  constructor(
    readonly id: string,
    readonly url: string,
    private readonly folder: string,
    /** Called when the process ended by itself. */
    private readonly onCrash: (how: string) => void,
  ) {
    this.log = createWriteStream(join(folder, `${id}.log`));
  }

  get isUp(): boolean {
    return this.forked !== undefined;
  }

  /** Whether the node can answer. */
  get isRunning(): boolean {
    return this.isUp && this.isReady && !this.isPaused;
  }

  get pid(): number | undefined {
    return this.forked?.pid;
  }

  /** The folder of its data. */
  get dataDir(): string {
    return join(this.folder, "data", this.id);
  }

  private get copyDir(): string {
    return join(this.folder, `${this.id}.copy`);
  }

  /** See synced.ts. */
  get noteFile(): string {
    return join(this.folder, `${this.id}.synced`);
  }

  /** Starts the node. Returns why it could not start; undefined when it is ready. */
  async start(): Promise<string | undefined> {
    const { id, noteFile, wallOffsetMs, bootId } = this;
    const task: NodeTask = { id, file: join(this.folder, `${id}.yaml`), noteFile, wallOffsetMs, bootId };
    const forked = new Forked(PROCESS_FILE, [JSON.stringify(task)], { onLine: (line) => this.log.write(`${line}\n`) });
    this.forked = forked;
    this.isEndExpected = false;
    this.isPaused = false;
    this.isReady = false;
    void forked.ended.then((how) => {
      if (this.forked !== forked) return;
      this.forked = undefined;
      if (!this.isEndExpected) this.onCrash(`${id} ended by itself: ${how}\n${forked.lastLines}`);
    });
    const first = forked.firstMessage<NodeWord>();
    const word = await within(
      DEADLINE_MS,
      first,
      () => `${id} did not become ready`,
      () => forked.lastLines,
    );
    this.isReady = word?.ok === true && this.forked === forked;
    if (this.isReady || this.isEndExpected) return undefined;
    this.isEndExpected = true;
    await forked.ended;
    return word?.ok === false ? word.message : forked.lastLines;
  }

  /** kill -9. Works for paused processes too. */
  async kill(): Promise<void> {
    await this.end("SIGKILL");
  }

  /** Stops the node as an operator does. */
  async stop(): Promise<void> {
    await this.end("SIGTERM");
  }

  pause(): void {
    this.forked?.signal("SIGSTOP");
    this.isPaused = this.isUp;
  }

  resume(): void {
    this.isPaused = false;
    this.forked?.signal("SIGCONT");
  }

  wipe(): void {
    rmSync(this.dataDir, { recursive: true, force: true });
  }

  /** Keeps a copy of the data of a stopped node. */
  save(): void {
    cpSync(this.dataDir, this.copyDir, { recursive: true });
  }

  /** Puts that copy in the place of the data, as from a backup. */
  restore(): void {
    this.wipe();
    renameSync(this.copyDir, this.dataDir);
  }

  /** The next start sees another boot id, as after a reboot. */
  reboot(): void {
    this.bootId = `boot ${++this.boots}`;
  }

  private async end(signal: NodeJS.Signals): Promise<void> {
    const { forked } = this;
    if (forked === undefined) return;
    this.isEndExpected = true;
    this.forked = undefined;
    this.isPaused = false;
    forked.signal(signal);
    await within(
      DEADLINE_MS,
      forked.ended,
      () => `${this.id} did not end after ${signal}`,
      () => forked.lastLines,
    );
  }
}
