/**
 * The lessons of the playground's page. Their cluster starts with the first lesson, and stops when nobody has looked at
 * one for a while. One lesson runs at a time, and one of its steps.
 */
import { LESSONS } from "../lessons/course/all.js";
import { Lab } from "../lessons/lab.js";
import { LessonRun } from "../lessons/lesson.js";
import type { Scene, Walk } from "./api.js";
import { Refusal } from "./refusal.js";
import { hintsKept } from "./watch.js";

const IDLE_MS = 10 * 60_000;

export class Classroom {
  private lab: Lab | undefined;
  private run: LessonRun | undefined;
  private walks = 0;
  private queue: Promise<unknown> = Promise.resolve();
  private idle: NodeJS.Timeout | undefined;
  private isClosed = false;

  async look(): Promise<Scene> {
    const { lab } = this;
    this.idle?.refresh();
    return lab === undefined
      ? { nodes: [], kept: [] }
      : { kept: await hintsKept(lab.send, lab.nodes), nodes: lab.nodes };
  }

  async begin(name: string): Promise<Walk> {
    const lesson = LESSONS.find((each) => each.name === name);
    if (lesson === undefined) throw new Refusal(404, `there is no lesson ${name}`);
    return this.enqueue(async () => {
      this.run = undefined;
      this.run = await LessonRun.begin(lesson, this.lab ?? (await this.startLab()));
      return { id: ++this.walks, lesson: this.run.shown };
    });
  }

  /**
   * Runs the next step. `index` is the step that the page means, so that a request that is sent twice does not run two
   * steps.
   */
  step(id: number, index: number, guess: number | undefined): Promise<Walk> {
    return this.enqueue(async () => {
      const { run } = this;
      if (run === undefined || id !== this.walks) {
        throw new Refusal(409, "this lesson has ended: another one was begun, or nobody has looked for ten minutes");
      }
      if (run.next === undefined || index !== run.done) return { id, lesson: run.shown };
      this.run = undefined;
      await run.step(guess);
      this.run = run;
      return { id, lesson: run.shown };
    });
  }

  /** Heals the cluster after a lesson that was left in the middle. */
  leave(id: number): Promise<void> {
    return this.enqueue(async () => {
      if (id !== this.walks || this.run === undefined) return;
      this.run = undefined;
      await this.lab?.heal();
    });
  }

  /** Stops the lessons' cluster. It does not wait for a running step, which fails when its nodes are gone. */
  async close(): Promise<void> {
    this.isClosed = true;
    await this.stopLab();
  }

  private async startLab(): Promise<Lab> {
    const lab = await Lab.start();
    this.lab = lab;
    this.idle = setTimeout(() => void this.enqueue(() => this.stopLab()), IDLE_MS);
    if (this.isClosed) await this.stopLab();
    return lab;
  }

  private async stopLab(): Promise<void> {
    const { lab } = this;
    clearTimeout(this.idle);
    this.lab = undefined;
    this.run = undefined;
    this.idle = undefined;
    await lab?.close();
  }

  private enqueue<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.queue.then(work);
    this.queue = result.catch(() => {});
    return result;
  }
}
