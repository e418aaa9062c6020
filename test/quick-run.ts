/**
 * Which files of short tests a plain `npm test` runs. It has a budget, so that it stays quick however many tests are added.
 */

/** The sum of the recorded CPU times (times.json) that gives a run of about two minutes on two cores. */
const BUDGET_SECONDS = 150;

/** The tests of the leaderless store, the simulator and the tidiness of the code always run. Their names begin so. */
export const ESSENTIAL = [
  "core/ring/",
  "core/coordinator/paths",
  "core/coordinator/quorum",
  "core/coordinator/datacenters",
  "core/coordinator/hedg",
  "core/coordinator/hinted-handoff",
  "core/crdt/siblings",
  "core/repair/hints",
  "core/repair/repair",
  "core/repair/sync",
  "cluster/three-nodes",
  "sim/simulation",
  "tidy",
];

/** The essential files, those without a recorded time, and then the quickest others while the budget lasts. */
export function quickFiles(
  names: readonly string[],
  times: Readonly<Record<string, number>>,
  budgetSeconds = BUDGET_SECONDS,
): string[] {
  const secondsOf = (name: string) => times[name] ?? 0;
  const chosen = new Set(
    names.filter((name) => times[name] === undefined || ESSENTIAL.some((start) => name.startsWith(start))),
  );
  const others = names.filter((name) => !chosen.has(name)).sort((a, b) => secondsOf(a) - secondsOf(b));
  let spentSeconds = [...chosen].reduce((sum, name) => sum + secondsOf(name), 0);
  for (const name of others) {
    spentSeconds += secondsOf(name);
    if (spentSeconds > budgetSeconds) break;
    chosen.add(name);
  }
  return names.filter((name) => chosen.has(name));
}

/** Tells what the run has left out, and how to run it. */
export function leftOutText(all: readonly string[], chosen: readonly string[]): string {
  const folders = all.filter((name) => !chosen.includes(name)).map((name) => name.replace(/\/.*/, "/"));
  const counts = [...new Set(folders)].map((folder) => `${folder} ${folders.filter((each) => each === folder).length}`);
  return [
    `This quick run had ${chosen.length} of the ${all.length} files of short tests.`,
    `It left out the slower ones (${counts.join(", ")}), and the long tests.`,
    "  npm test -- --all    runs all short tests",
    "  npm test -- WORD     runs those with this word in their file's name",
    "  npm run test:long    runs the long tests",
    "",
  ].join("\n");
}
