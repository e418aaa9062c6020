/**
 * How the refusals of nodes of earlier releases are recognized. Their words can no longer change, so decisions may
 * depend on them. The files in explanations/ and the CLI read the sentences of problems too, to reword them.
 */
import type { ProblemSubject } from "../../api/problem.js";

/** What nodes before release 0.5.0 say only in words. The group of a pattern is the name of the parameter. */
const SUBJECTS: readonly (readonly [RegExp, ProblemSubject])[] = [
  [/^there is no bucket/, { missing: "bucket" }],
  [/^no such path/, { missing: "path" }],
  [/^unknown parameter "(\w+)"|takes no parameter but/, { missing: "parameter" }],
  [/ is a member, or staged, already/, { existing: "member" }],
  [/^((?:reads\[\d+\]\.)?[\w-]+)(?::| (?:takes|is|has|addresses) )/, {}],
];

/** What a problem is about, whichever release has sent it. */
export function problemSubjectOf(problem: ProblemSubject & { readonly detail?: string | undefined }): ProblemSubject {
  const { parameter, missing, existing, detail } = problem;
  if ((parameter ?? missing ?? existing) !== undefined) return { parameter, missing, existing };
  for (const [pattern, subject] of SUBJECTS) {
    const found = pattern.exec(String(detail));
    if (found !== null) return { ...subject, parameter: found[1] };
  }
  return {};
}

/** What a request can ask for that earlier nodes do not know. They refuse it, and write nothing. */
const NEW_IN_REQUESTS = [
  { feature: "ttl: 'keep'", release: "0.4.0", refusal: /ttl takes a duration .* not "keep"/ },
  { feature: "ifExists", release: "0.4.0", refusal: /unknown field "ifExists"/ },
  { feature: "ttl: 'none'", release: "0.5.0", refusal: /ttl takes a duration .* not "none"/ },
  { feature: "sessions", release: "0.5.0", refusal: /unknown parameter "seen"/ },
  { feature: "the option written", release: "0.9.0", refusal: /unknown parameter "written"/ },
];

/** Names the release that `node` lacks, if that is why it has refused a request with this detail. */
export function lackOfRelease(node: string, detail: unknown): string | undefined {
  const unknown = NEW_IN_REQUESTS.find(({ refusal }) => refusal.test(String(detail)));
  return unknown && `${node} does not know ${unknown.feature}: it needs release ${unknown.release} or later`;
}
