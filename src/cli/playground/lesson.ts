/**
 * `murmur lesson`: the lessons of the playground in a terminal. It starts a cluster for the lesson, and removes it.
 */
import { createInterface } from "node:readline";
import { nearestName } from "../../util/text.js";
import { ms } from "../../util/words.js";
import { EXIT, type ExitCode, usage } from "../exit.js";
import { invocation } from "../invocation.js";
import { LESSONS } from "../lessons/course/all.js";
import { quantile } from "../lessons/experiments.js";
import { Lab } from "../lessons/lab.js";
import { type Lesson, LessonRun } from "../lessons/lesson.js";
import type { Picture, RingPicture, Seen, StepShown } from "../lessons/shown.js";
import { drawTrace, serverTimingLines } from "../output/request-trace.js";
import { asTyped, commandLine, paint, print, printJson, say, table } from "../output/terminal.js";
import { wrapped } from "../output/width.js";

const FILLS = { full: "●", hollow: "○", lit: "★" };
const RING_ROWS = 5;

export async function lesson(name: string | undefined, { json }: { readonly json?: boolean }): Promise<ExitCode> {
  if (name === undefined) return listLessons(json);
  const chosen = lessonNamed(name);
  say("starting five nodes for this lesson, in a temporary folder");
  const lab = await Lab.start();
  try {
    const run = await LessonRun.begin(chosen, lab);
    if (json) {
      while (run.next !== undefined) await run.step(undefined);
      printJson(run.shown);
    } else await walk(chosen, run);
    return EXIT.ok;
  } finally {
    await lab.close();
  }
}

function listLessons(json = false): ExitCode {
  const lessons = LESSONS.map(({ name, title, about }) => ({ name, title, about }));
  if (json) printJson(lessons);
  else {
    print(table(lessons.map(({ name, title, about }) => [paint("bold", name), title, paint("dim", about)])));
    say(`\nBegin with: ${commandLine("lesson", ["quorums"], {})}`);
  }
  return EXIT.ok;
}

function lessonNamed(name: string): Lesson {
  const found = LESSONS.find((each) => each.name === name);
  if (found !== undefined) return found;
  const names = LESSONS.map((each) => each.name);
  const nearest = nearestName(name, names);
  const remedy = nearest === undefined ? `there are ${names.join(", ")}` : `did you mean ${nearest}?`;
  throw usage(`there is no lesson ${JSON.stringify(name)}; ${remedy}`);
}

async function walk(chosen: Lesson, run: LessonRun): Promise<void> {
  // The terminal keeps its own line editing, and so Ctrl-C stays a signal.
  using input = createInterface({ input: invocation().stdin, terminal: false });
  const lines = input[Symbol.asyncIterator]();
  print(`\n${paint("bold", chosen.title)}\n${prose(chosen.lead)}`);
  for (let step = run.next; step !== undefined; step = run.next) {
    print(`\n${paint("bold", `${run.done + 1}. ${step.title}`)}\n${prose(step.text)}\n\n${prose(step.question)}`);
    for (const [index, option] of step.options.entries()) print(`  ${index + 1}) ${option}`);
    showSeen(step, await run.step(await guessOf(lines, step.options.length)));
  }
  const { text, code } = chosen.moral;
  print(`\n${paint("bold", "In practice")}\n${prose(text)}\n\n${asTyped(code).replace(/^/gm, "  ")}`);
  const next = LESSONS[LESSONS.indexOf(chosen) + 1];
  if (next !== undefined) print(`\nNext: ${commandLine("lesson", [next.name], {})}`);
}

/**
 * Reads the user's guess. It is undefined after an empty line and at the end of the input, and the step then runs
 * without a guess.
 */
async function guessOf(lines: AsyncIterator<string>, options: number): Promise<number | undefined> {
  const { stdin, stderr } = invocation();
  for (;;) {
    if (stdin.isTTY) stderr.write(`Your guess (1 to ${options}, or Enter): `);
    const { done, value } = await lines.next();
    if (done || value.trim() === "") return undefined;
    const number = Number(value);
    if (Number.isInteger(number) && number >= 1 && number <= options) return number - 1;
    say(`a guess is a number from 1 to ${options}`);
  }
}

function showSeen({ options }: Pick<StepShown, "options">, seen: Seen): void {
  const { exchanges, picture, marks, guess, answer, words } = seen;
  print("");
  for (const { at, request, answer: said, isRefused } of exchanges) {
    print(`  ${paint("bold", at)}  ${request.replaceAll("\n", "  ")}  ->  ${paint(isRefused ? "red" : "green", said)}`);
  }
  if (picture !== undefined) draw(picture);
  const rows = Object.entries(marks).sort();
  if (rows.length > 0)
    print(`\n${rows.map(([id, { fill, text }]) => `  ${FILLS[fill]} ${id} ${plain(text)}`).join("\n")}`);
  const verdict =
    guess === answer ? "As you have guessed" : guess === undefined ? "It was" : "Not as you have guessed, but";
  print(`\n${paint("bold", `${verdict}: ${options[answer]}.`)}\n${prose(words)}`);
}

function draw(picture: Picture): void {
  print("");
  if (picture.kind === "way") {
    drawTrace(
      `  the ${picture.verb} at ${picture.level} through ${picture.asked}`,
      picture.elapsedMs,
      serverTimingLines(picture.timing),
    );
  } else if (picture.kind === "fresh") {
    const rows = picture.levels.map(({ level, fresh, stale, failed, medianMs }) => {
      return [`  ${level}`, `${fresh}`, `${stale}`, `${failed}`, ms(medianMs)];
    });
    print(table([["", "fresh", "stale", "failed", "write and read"], ...rows], [1, 2, 3, 4]));
  } else if (picture.kind === "tail") {
    const row = (side: "off" | "on") => [`  ${side}`, ...[0.5, 0.9, 0.99].map((p) => ms(quantile(picture[side], p)))];
    print(table([["  hedging", "p50", "p90", "p99"], row("off"), row("on")], [1, 2, 3]));
    if (picture.unmade > 0)
      print(`  The time ran out before the last ${picture.unmade} reads, so this run tells little.`);
  } else if (picture.kind === "ring") drawRing(picture);
  else {
    const joined = picture.joined === undefined ? "" : `  ->  [${picture.joined}]`;
    print(`  [${picture.from}]  ->  ${picture.values.map((value) => `[${value}]`).join(" and ")}${joined}`);
  }
}

/** A terminal gets the rows of the table around the key, or else the first rows. */
function drawRing({ table: replicas, before, key }: RingPicture): void {
  const first = Math.max(0, (key?.partition ?? 0) - 2);
  const rows = replicas.slice(first, first + RING_ROWS).map((nodes, index) => {
    const partition = first + index;
    const former = before?.[partition]?.filter((node) => !nodes.includes(node)) ?? [];
    const notes = [
      former.length > 0 && `moved from ${former.join(", ")}`,
      partition === key?.partition && `<- ${key.name}`,
    ];
    return [`  ${partition}`, nodes.join(", "), notes.filter(Boolean).join("  ")];
  });
  print(table([["  partition", "replicas", ""], ...rows], [0]));
}

function prose(text: string): string {
  return wrapped(plain(text));
}

function plain(text: string): string {
  return text.replaceAll("`", "");
}
