/**
 * The parser of Server-Sent Events. The build puts a copy of util/event-parser.js in place of this file (build.mjs).
 */
export * from "../../util/event-parser.js";
