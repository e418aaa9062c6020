/** Defects in the expiry of merged Redis keys. */
import { REDIS_SEEDS_FROM } from "../../../src/sim/script/draw-redis.js";
import type { Mutant } from "./mutant.js";

const REDIS = "core/crdt/redis/redis.js";
const SURPLUS = "core/crdt/lives/surplus.js";
const ENDS = "core/repair/collection/expired-lives.js";

export const LIFE_MUTANTS: readonly Mutant[] = [
  {
    name: "own-view-ends-a-life",
    defect: "a replica stores the tombstone of a life that it finds expired",
    edits: [
      {
        file: REDIS,
        find: "return { before, after, bytesBefore",
        replace: "return { before, after: splitAt(after, nowMs).shown, bytesBefore",
      },
      { file: "core/crdt/registry.js", find: "packedRedis(PACKED_BYTES_MIN)", replace: "packedRedis(Infinity)" },
    ],
    firstSeed: REDIS_SEEDS_FROM,
    // A majority must be able to extend a key without one replica.
    needs: ({ shape, swarm }) => shape.nodes === 3 && shape.replication === 3 && swarm.length <= 6,
  },
  {
    name: "expired-lives-pile-up",
    defect: "a replica keeps all expired lives while another one is down",
    edits: [{ file: SURPLUS, find: "index >= FIRST_KEPT", replace: "false" }],
    killedBy: ["core/crdt/redis/redis-lives.test", "stays small for a day"],
  },
  {
    name: "life-ends-without-all-replicas",
    defect: "an expired life is ended although a replica can still extend it",
    edits: [{ file: ENDS, find: "upToUs = Math.min(upToUs, ", replace: "Math.min(upToUs, " }],
    killedBy: ["core/repair/expired-lives.test", "can still extend"],
  },
];
