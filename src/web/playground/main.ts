/**
 * The page of `murmur up`: the playground and the lessons.
 */
import type { About } from "#built/cli/playground/api.js";
import { h, html, render } from "../lib/preact.js";
import { type Screen, Shell } from "../parts/shell.js";
import { post } from "./api.js";
import { Lesson, LessonList } from "./lessons.js";
import { Play } from "./play.js";

const { cluster, lessons } = await post<About>("about");

function drawLessons([name]: readonly string[]) {
  const index = lessons.findIndex((each) => each.name === name);
  const named = lessons[index];
  return named === undefined ? h(LessonList, { lessons }) : h(Lesson, { key: name, named, next: lessons[index + 1] });
}

const screens: Screen[] = [
  { path: "", name: "Playground", draw: () => h(Play, {}) },
  { path: "lessons", name: "Lessons", draw: drawLessons },
];
const links = [{ name: "Dashboard", href: "dashboard" }];
render(html`${h(Shell, { title: cluster, screens, links })}`, document.body);
