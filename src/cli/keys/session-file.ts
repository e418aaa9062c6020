/**
 * `--session-file`: makes a request about one key or cell a call of a session. The file has the token that
 * `db.session(token)` takes, so commands and programs can continue each other's sessions.
 */
import { accessSync, constants, readFileSync, renameSync, statSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { MurmurError } from "../../client/errors.js";
import { isQuorum } from "../../client/sessions/levels.js";
import { needsQuorum, SESSION_TTL_MS, SeenKeys } from "../../client/sessions/seen-keys.js";
import { USUAL_MAJORITIES } from "../../client/sessions/used-majorities.js";
import { ALL_REPLICAS_TEXT } from "../../core/crdt/seen.js";
import { levelOfMajorities } from "../../core/ring/majorities.js";
import type { Cluster, ClusterRequest, ClusterResponse } from "../connection/cluster.js";
import { failure, usage } from "../exit.js";
import { say, shown } from "../output/terminal.js";

/** Sends a request about a key, within the session if the options name one. */
export async function askAboutKey(
  cluster: Cluster,
  bucket: string,
  key: string,
  { sort, sessionFile }: { readonly sort?: string; readonly sessionFile?: string },
  request: ClusterRequest,
): Promise<ClusterResponse> {
  if (sessionFile === undefined) return cluster.ask(request);
  const keys = readSession(sessionFile);
  const call = keys.begin({ bucket, key, sort });
  const seen = needsQuorum(call) ? await seenByQuorum(cluster, keys, request) : call.seen;
  const response = await cluster.ask({ ...request, query: { ...request.query, seen } });
  const { reset } = factsOf(response);
  // A failed request leaves the session as it is. A key that is not found has the status 404.
  if (response.status > 300 && response.header("murmur-seen") === "" && !reset) return response;
  const isOnQuorum =
    request.method === "GET" ? isQuorum(request.query?.r) : isQuorum(request.query?.w) && call.isOnQuorum;
  // If a proxy has removed the header, the next read must ask all replicas.
  call.onResponse(response.header("murmur-seen", ALL_REPLICAS_TEXT), isOnQuorum);
  if (isOnQuorum) keys.majorities.add(USUAL_MAJORITIES, keys.untilMs);
  saveSession(sessionFile, keys.token());
  if (reset) say(`${bucket}/${shown(key)}: reset: no replica has what this session had seen of it any more`);
  return response;
}

/**
 * What a quorum has of the request's key. If that read fails, the request needs all replicas, and reports the failure.
 */
async function seenByQuorum(cluster: Cluster, keys: SeenKeys, { path, query }: ClusterRequest): Promise<string> {
  const r = levelOfMajorities(keys.majorities.namesFor(undefined));
  const response = await cluster.ask({
    method: "GET",
    path: path.replace(/\?.*/, ""),
    query: { seen: "", r, sort: query?.sort, timeout: query?.timeout },
  });
  return response.header("murmur-seen", ALL_REPLICAS_TEXT);
}

/** What `--json` prints about a response, beside its value. */
export function factsOf({ header, url }: ClusterResponse): { context: string; node: string; reset?: true } {
  return { context: header("murmur-context"), node: url, ...(header("murmur-reset") !== "" && { reset: true }) };
}

/** A file that cannot be replaced is refused here, before anything is written to the cluster. */
function readSession(path: string): SeenKeys {
  try {
    const found = statSync(path, { throwIfNoEntry: false });
    if (path === "" || found?.isFile() === false) throw new Error("it is not a file");
    accessSync(dirname(path), constants.W_OK);
    return new SeenKeys(found === undefined ? "" : readFileSync(path, "utf8").trim(), SESSION_TTL_MS, Date.now);
  } catch (error) {
    const trouble =
      error instanceof MurmurError
        ? "has no valid token of a session; name another file, or delete this one to begin a new session"
        : `cannot be used (${(error as Error).message}); name a file in a folder that you can write`;
    throw usage(`--session-file: ${shown(path)} ${trouble}`);
  }
}

/** Replaces the file in one step, so that it has a whole token after any crash. */
function saveSession(path: string, token: string): void {
  const next = `${path}.${process.pid}.new`;
  try {
    writeFileSync(next, token, { flush: true });
    renameSync(next, path);
  } catch (error) {
    const sentence = `--session-file: the request was done, but the session cannot be saved: ${(error as Error).message}`;
    throw failure(sentence);
  }
}
