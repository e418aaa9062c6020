/**
 * Parses Server-Sent Events from the text of a stream as it arrives (WHATWG HTML 9.2.6).
 *
 * An event is the lines before an empty line. Only names and data are used: ids, retry times and comments, which keep
 * the connection alive, are ignored. The pages load a copy of this file (build.mjs), so it must import nothing.
 */

const LINE_END = /\r\n|\n|\r/;

export class EventParser {
  /** The beginning of a line whose end has not come yet. */
  private rest = "";
  /** The last text ended with a carriage return, so a line feed at the start of the next one is the same line end. */
  private isAfterReturn = false;
  private name = "";
  private data: string[] = [];

  constructor(private readonly onEvent: (name: string, data: string) => void) {}

  /** The number of characters of an event that has not ended yet. The caller bounds it. */
  get pending(): number {
    return this.data.reduce((sum, line) => sum + line.length, this.rest.length);
  }

  /** Takes the next text of the stream. Only this text is searched, so a long line costs no more in many parts. */
  push(text: string): void {
    if (text === "") return;
    const lines = (this.isAfterReturn && text.startsWith("\n") ? text.slice(1) : text).split(LINE_END);
    this.isAfterReturn = text.endsWith("\r");
    lines[0] = this.rest + lines[0];
    this.rest = lines.pop() as string;
    for (const line of lines) this.takeLine(line);
  }

  private takeLine(line: string): void {
    if (line === "") return this.dispatch();
    const colon = line.indexOf(":");
    const field = colon < 0 ? line : line.slice(0, colon);
    const value = colon < 0 ? "" : line.slice(line[colon + 1] === " " ? colon + 2 : colon + 1);
    if (field === "event") this.name = value;
    else if (field === "data") this.data.push(value);
  }

  private dispatch(): void {
    const { name, data } = this;
    this.name = "";
    this.data = [];
    if (data.length > 0) this.onEvent(name || "message", data.join("\n"));
  }
}
