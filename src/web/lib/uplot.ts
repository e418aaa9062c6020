/**
 * uPlot draws the charts over time. A browser gets the package's own file in place of this one (server/http/web-files.ts).
 */
export { default } from "uplot";
