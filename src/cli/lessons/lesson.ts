/**
 * What a lesson is, and the engine that runs one. Page, terminal and tests all go through `LessonRun`.
 */
import type { Lab } from "./lab.js";
import type { LessonNamed, LessonShown, Mark, Moral, Picture, Seen, StepShown } from "./shown.js";

export interface Lesson extends LessonNamed {
  readonly lead: string;
  readonly moral: Moral;
  /** Chooses keys and nodes, so that the words of the steps can name them. */
  prepare(lab: Lab): Promise<Script>;
}

export interface Script {
  /** The replicas of the lesson's key. */
  readonly owners?: readonly string[];
  readonly steps: readonly LessonStep[];
}

export interface LessonStep extends Omit<StepShown, "seen"> {
  /** The index of the option that comes true. */
  readonly answer: number;
  /** Makes the requests. Rejects unless they show what the words say. */
  run(): Promise<Finding>;
}

export interface Finding {
  readonly words: string;
  readonly picture?: Picture;
  readonly marks?: Readonly<Record<string, Mark>>;
  /** The option that came true, in place of the step's `answer`, where the outcome depends on the machine. */
  readonly answer?: number;
}

/** Ends a step whose words would not be true. */
export function expect(isTrue: boolean, what: string): asserts isTrue {
  if (!isTrue) throw new Error(`the lesson has expected that ${what}, but this time it was not so`);
}

/** One walk through a lesson. The cluster is whole at its beginning, after its last step, and after a failure. */
export class LessonRun {
  private readonly seen: Seen[] = [];

  private constructor(
    private readonly lesson: Lesson,
    private readonly script: Script,
    private readonly lab: Lab,
  ) {}

  static async begin(lesson: Lesson, lab: Lab): Promise<LessonRun> {
    await lab.heal();
    return new LessonRun(lesson, await lesson.prepare(lab), lab);
  }

  /** How many steps were run. */
  get done(): number {
    return this.seen.length;
  }

  /** The step to run next; undefined after the last step. */
  get next(): LessonStep | undefined {
    return this.script.steps[this.done];
  }

  /** The lesson as the learner sees it. It has the answers of the steps that were run, and no others. */
  get shown(): LessonShown {
    const { name, title, about, lead, moral } = this.lesson;
    const steps = this.script.steps.map(({ answer: _answer, run: _run, ...words }, index) => {
      return { ...words, seen: this.seen[index] };
    });
    const owning: Mark = { fill: "hollow", text: "stores the key" };
    const marks = Object.fromEntries((this.script.owners ?? []).map((id) => [id, owning]));
    return { name, title, about, lead, steps, moral, marks };
  }

  /** Runs the next step. After a failure the lesson must be begun again. */
  async step(guess: number | undefined): Promise<Seen> {
    const { lab, next } = this;
    if (next === undefined) throw new Error("this lesson is over");
    lab.exchanges = [];
    try {
      const { words, picture, marks = {}, answer = next.answer } = await next.run();
      const seen = { guess, answer, words, exchanges: lab.exchanges, picture, nodes: lab.nodes, marks };
      if (next === this.script.steps.at(-1)) await lab.heal();
      this.seen.push(seen);
      return seen;
    } catch (error) {
      await lab.heal();
      throw error;
    }
  }
}
