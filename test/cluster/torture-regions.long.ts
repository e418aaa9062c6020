/** A fixed episode of the whole product in several datacenters; see docs/internals/testing.md. */
import { IN_REGIONS, testEpisode } from "./torture/product/fixed-episodes.js";

testEpisode(IN_REGIONS);
