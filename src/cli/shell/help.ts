/**
 * The help on the lines that only the shell has, for `murmur shell --help` and for `help` within it.
 */

export const SHELL_HELP = `
In the shell, commands need no "murmur" before them, and there are these too:
  consistency [LEVEL|default]  show or set the level of the following queries
  hedge [POLICY|default]       show or set when a get calls one more replica
  session [on|off]             let the queries of one key read their own writes
  trace [on|off]               draw the timeline of each query of one key
  exit                         leave the shell, as Ctrl-D does`;
