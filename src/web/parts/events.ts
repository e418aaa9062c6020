/**
 * Reads Server-Sent Events from the answer of `fetch`. The browser's own `EventSource` cannot send a token.
 */

/** Calls `onEvent` with the name and the JSON of each event. It ends with the stream, and rejects if that breaks. */
export async function readEvents(answer: Response, onEvent: (name: string, data: unknown) => void): Promise<void> {
  const reader = answer.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader?.read(); chunk?.done === false; chunk = await reader?.read()) {
    const blocks = (rest + chunk.value).split("\n\n");
    rest = blocks.pop() as string;
    for (const lines of blocks.map((block) => block.split("\n"))) {
      const field = (name: string) => lines.find((line) => line.startsWith(`${name}: `))?.slice(name.length + 2);
      const data = field("data");
      if (data !== undefined) onEvent(field("event") ?? "message", JSON.parse(data));
    }
  }
}
