/**
 * The ETags of agreed keys, which users pass where a version is expected.
 */

/** An ETag is the version in quotes. That of another form than the plain value is weak, and names the form after a dot. */
export function etagOfVersion(version: string, form: string): string {
  return form === "" ? `"${version}"` : `W/"${version}.${form}"`;
}

/** The version in an ETag, which a proxy may have made weak. Any other text is returned as it is. */
export function bareVersion(text: string): string {
  return /^(?:W\/)?"([\w-]+)(?:\.\w+)?"$/.exec(text)?.[1] ?? text;
}
