/**
 * Finds the data files of an export that DynamoDB has written to S3, in a local copy of its folder:
 *
 *     AWSDynamoDB/ID/manifest-summary.json
 *     AWSDynamoDB/ID/manifest-files.json
 *     AWSDynamoDB/ID/data/NAME.json.gz
 */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { tryParseJson } from "../../../util/exact-json.js";
import { isObject } from "../../../util/json-value.js";
import { type CommandFailure, usage } from "../../exit.js";
import { checkFile, STDIN } from "../source.js";

const SUMMARY = "manifest-summary.json";
const LISTING = "manifest-files.json";

export function ionRefusal(name: string): CommandFailure {
  return usage(`${name} is in Amazon Ion; export the table with --export-format DYNAMODB_JSON`);
}

export function incrementalRefusal(name: string): CommandFailure {
  return usage(`${name} is an incremental export; export the table with --export-type FULL_EXPORT`);
}

/** `path` is one file, stdin, a manifest, or a folder in or below which one export lies. */
export function dataFilesAt(path: string): string[] {
  if (path === STDIN || !statSync(path, { throwIfNoEntry: false })?.isDirectory()) {
    checkFile(path);
    return isManifest(path) ? filesOfExport(dirname(path)) : [path];
  }
  const all = readdirSync(path, { recursive: true, encoding: "utf8" })
    .sort()
    .map((name) => join(path, name));
  const manifests = all.filter(isManifest);
  const data = all.filter((file) => /\.(json|ion)(\.gz)?$/.test(file));
  const [folder, another] = new Set((manifests.length > 0 ? manifests : data).map((file) => dirname(file)));
  if (folder === undefined) throw usage(`${path} has no export of DynamoDB: expected files such as data/*.json.gz`);
  if (another !== undefined) throw usage(`${path} has several exports, such as ${folder} and ${another}; name one`);
  return manifests.length > 0 ? filesOfExport(folder) : data;
}

function isManifest(file: string): boolean {
  return [SUMMARY, LISTING].includes(basename(file));
}

/** Follows the manifest, so that an incomplete download does not pass for the whole table. */
function filesOfExport(folder: string): string[] {
  const summaryPath = join(folder, SUMMARY);
  const summary = existsSync(summaryPath) ? tryParseJson(readFileSync(summaryPath, "utf8")) : undefined;
  if (isObject(summary) && summary.outputFormat === "ION") throw ionRefusal(folder);
  if (isObject(summary) && summary.exportType === "INCREMENTAL_EXPORT") throw incrementalRefusal(folder);
  const listing = join(folder, LISTING);
  if (!existsSync(listing)) return dataFilesAt(join(folder, "data"));
  const lines = readFileSync(listing, "utf8").split("\n");
  return lines.flatMap((line, index) => {
    if (line.trim() === "") return [];
    const entry = tryParseJson(line);
    if (!isObject(entry) || typeof entry.dataFileS3Key !== "string") {
      throw usage(`${listing}:${index + 1}: expected JSON with a dataFileS3Key; download the export again`);
    }
    const file = join(folder, "data", basename(entry.dataFileS3Key));
    const found = [file, file.replace(/\.gz$/, "")].find((each) => existsSync(each));
    if (found === undefined) throw usage(`${file} is missing, and ${LISTING} lists it; download the whole export`);
    return [found];
  });
}
