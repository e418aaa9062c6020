/**
 * Typed queries of indexes. The build puts a copy of util/field-words.js in place of this file (build.mjs).
 */
export * from "../../util/field-words.js";
