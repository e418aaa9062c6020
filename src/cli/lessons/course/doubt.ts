/**
 * The lesson about failure detection.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { list, ms } from "../../../util/words.js";
import { type Lab, SILENCE_MS } from "../lab.js";
import type { Lesson, LessonStep } from "../lesson.js";
import { tracePictureOf } from "../requests.js";
import type { Mark } from "../shown.js";

const NAP_MS = 300;

export const DOUBT: Lesson = {
  name: "doubt",
  title: "Dead, or only slow?",
  about: "Failure detectors",
  lead: "All that a node knows of another is when it has last heard from it. Silence has many causes, and they all sound the same.",
  moral: {
    text: "A shorter time finds dead nodes sooner, and calls more living ones dead. Either mistake costs time here, and never data.",
    code: "# cluster.yaml; this is the default\nlimits: { peerSilenceMsMax: 1600 }",
  },
  async prepare(lab) {
    const { key, owners } = await lab.placeKey("users/noa");
    const [judge, , doubted] = owners;
    return {
      steps: [
        pauseBriefly(lab, doubted),
        {
          title: "Pause it for longer",
          text: `${doubted} is as alive as before: it has its memory and its connections. But now it stays paused, and you write one of its keys.`,
          question: "What do the others say now?",
          options: ["that it is up, since it is connected", "that it is down", "they wait until they know"],
          answer: 1,
          action: "Pause and write",
          async run() {
            const startedMs = performance.now();
            await lab.pause(doubted);
            await lab.untilSeen(lab.besides(doubted), [doubted], "down");
            const tookMs = performance.now() - startedMs;
            const response = await lab.put(judge, key, "", "Oslo");
            return {
              words: `After ${ms(tookMs)} all call it down, and they are wrong. No waiting can tell a dead node from a slow one. So they go on without it, and keep a hint.`,
              picture: tracePictureOf(response, { asked: judge, verb: "write", owners }, "QUORUM"),
              marks: await opinions(lab, doubted),
            };
          },
        },
        {
          title: "Let it go on",
          text: "It wakes up in a cluster that has given it up.",
          question: "What has the mistake cost?",
          options: ["the write is lost for it", "it must be added again", "nothing but time"],
          answer: 2,
          action: `Wake ${doubted}`,
          async run() {
            await lab.heal();
            const marks = await lab.settled([doubted], key, "Oslo");
            await lab.get(doubted, key, "r=ONE");
            return {
              words:
                "Nothing but time. It is up again, and has the write. “Down” only decides whom to ask: it never changes who owns a key.",
              marks: { ...(await opinions(lab, doubted)), ...marks },
            };
          },
        },
        {
          title: "Cut one cable",
          text: `Only the connection between ${judge} and ${doubted} breaks. Both run, and reach all others.`,
          question: `Is ${doubted} up or down?`,
          options: ["up", "down", "that depends on whom you ask"],
          answer: 2,
          action: "Cut it",
          async run() {
            await lab.cut([[judge], [doubted]]);
            const rest = lab.besides(judge, doubted);
            const marks = await lab.until("the others hear it", async () => {
              const said = await opinions(lab, doubted);
              return allSayUp(said, rest) && said;
            });
            return {
              words: `${judge} says down; ${list(rest)} say up. All are right about what they hear. If you see this, look at the network and not at the node.`,
              marks,
            };
          },
        },
      ],
    };
  },
};

function pauseBriefly(lab: Lab, doubted: string): LessonStep {
  return {
    title: `Pause ${doubted} for a moment`,
    text: `Its process stands still for ${NAP_MS} ms, as in a long garbage collection. It answers nothing in that time.`,
    question: "What do the others say of it meanwhile?",
    options: ["that it is up", "that it is down", "that it is paused"],
    answer: 0,
    action: `Pause for ${NAP_MS} ms`,
    async run() {
      // On a busy machine the pause may get too long. Then it is made again.
      const marks = await lab.until("a pause stays short", async () => {
        await lab.heal();
        await lab.pause(doubted);
        await sleep(NAP_MS);
        const said = await opinions(lab, doubted);
        await lab.resume(doubted);
        return allSayUp(said, lab.besides(doubted)) && said;
      });
      return {
        words: `That it is up. They cannot see into it: they only count its silence, and in this cluster they allow ${SILENCE_MS} ms.`,
        marks,
      };
    },
  };
}

/** Marks each other node with what it thinks of this one. */
async function opinions(lab: Lab, doubted: string): Promise<Record<string, Mark>> {
  const marks: Record<string, Mark> = {};
  for (const id of lab.besides(doubted)) {
    const state = await lab.opinion(id, doubted);
    marks[id] = { fill: state === "up" ? "full" : "hollow", text: `says that ${doubted} is ${state}` };
  }
  return marks;
}

function allSayUp(marks: Record<string, Mark>, ids: readonly string[]): boolean {
  return ids.every((id) => marks[id]?.fill === "full");
}
