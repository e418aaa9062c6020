/** Reads and hedges are read from the metrics of the nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { between, countsOf, extraReadsPercent } from "../../../src/testing/load/scrape.js";

const TEXT = `# HELP murmur_reads_total Reads that this node coordinated, by level and result.
# TYPE murmur_reads_total counter
murmur_reads_total{level="QUORUM",result="ok"} 900
murmur_reads_total{level="ONE",result="not-found"} 100
murmur_hedges_total{outcome="sent"} 30
murmur_hedges_total{outcome="won"} 20
murmur_hedges_total{outcome="wasted"} 5
murmur_hedges_total{outcome="cancelled"} 4
murmur_hedges_total{outcome="postponed"} 3
murmur_peer_seconds_bucket{le="0.001"} 3
nodejs_version_info{version="v20.1.0",major="20"} 1
`;

test("reads and hedges are added up over all nodes and labels", () => {
  const { reads, hedges } = countsOf(TEXT + TEXT);
  assert.equal(reads, 2000);
  assert.deepEqual(Object.fromEntries(hedges), {
    sent: 60,
    won: 40,
    wasted: 10,
    cancelled: 8,
    refused: 0,
    postponed: 6,
  });
});

test("the difference of two scrapes gives the hedges in between, in percent of the reads", () => {
  const one = countsOf(TEXT);
  const two = countsOf(TEXT + TEXT);
  const came = between(one, two);
  assert.deepEqual(came, one);
  assert.equal(extraReadsPercent(came), 3);
  assert.equal(extraReadsPercent(countsOf("")), 0);
});
