/**
 * Numbers, lists, sizes and shell words. The build puts a copy of util/words.js in place of this file (build.mjs).
 */
export * from "../../util/words.js";
