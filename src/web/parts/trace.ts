/**
 * The trace of one request. The build puts a copy of util/trace.js in place of this file (build.mjs).
 */
export * from "../../util/trace.js";
