/** The mutants of feeds and of indexes that directed tests kill. */
import { testDirected } from "./directed.js";
import { FEED_MUTANTS } from "./feed-mutants.js";
import { DIRECTED_INDEX_MUTANTS } from "./index-mutants.js";

testDirected([...FEED_MUTANTS, ...DIRECTED_INDEX_MUTANTS]);
