/** The clusters of `murmurdb/testing` for our own tests, at a pace of patience.ts. */
import { type ClusterOptions, startCluster as start, type TestCluster } from "../src/testing/start-cluster.js";
import { COMMAND_MS_MAX, PATIENT, type Pace } from "./patience.js";

export function paced(options: ClusterOptions, pace: Pace = PATIENT): ClusterOptions {
  return { deadlineMs: COMMAND_MS_MAX, ...options, limits: { ...pace, ...options.limits } };
}

export function startCluster(options: ClusterOptions = {}, pace: Pace = PATIENT): Promise<TestCluster> {
  return start(paced(options, pace));
}
