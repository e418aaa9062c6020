/**
 * What the log and the status advise when a running node's files are not in their place. The node cannot know what the
 * data directory has now, or which store the operator wants. So no step of the advice deletes anything.
 */

export function lostFilesAdvice(id: string, isReplaced: boolean): string {
  const save = `save each bucket with \`murmur export\` unless \`murmur ok-to-stop ${id}\` agrees`;
  return isReplaced
    ? `keep those files, which may be the only copy; ${save}, and then restart ${id}, which opens them; but if only one file was replaced, move the directory aside before the start`
    : `move them back; or ${save}, then stop ${id}, move what is left of its data directory aside, and start it`;
}
