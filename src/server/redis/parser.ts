/**
 * Reads the requests of Redis' clients. Each is an array of bulk strings:
 *
 *     *2\r\n$3\r\nGET\r\n$1\r\nk\r\n
 *
 * Redis also takes plain lines of words. Here only `PING` may come so: a web page can make a browser send such lines to
 * any port.
 */
import { lastingCopy } from "../../util/bytes.js";
import { Refusal } from "./reply.js";

export interface Request {
  /**
   * The words as binary strings. The list is empty if the request was too large or was given up, and so was dropped.
   */
  readonly words: readonly string[];
  /** The bytes of all words, and `WORD_BYTES` more for each. */
  readonly bytes: number;
}

const WORD_BYTES = 8;
/** The heap that a word takes beside its characters. */
const WORD_HEAP_BYTES = 32;
/** The longest line that announces a length: a sign, ten digits and the end of the line. */
const LINE_BYTES_MAX = 13;
const LINE = /^[*$](0|[1-9][0-9]{0,9})\r\n$/;
/** A word is a slice of the text around it, and keeps all of that alive. A usual packet is shorter than this. */
const SHARED_TEXT_BYTES_MAX = 128 * 1024;
const PING = "PING\r\n";

/** Whether a connection that begins with these bytes is one of Redis' clients. */
export function isRedis(first: Buffer): boolean {
  const text = first.toString("latin1", 0, LINE_BYTES_MAX);
  return /^\*([0-9]*$|[0-9]+\r)/.test(text) || text.startsWith(PING);
}

export class Parser {
  /** What has arrived and is not taken yet, from `at` on. */
  private text = "";
  private at = 0;
  private words: string[] = [];
  private bytes = 0;
  /** Words that the present request still lacks. */
  private wordsLeft = 0;
  /** The length of the word that is arriving; undefined before its line. */
  private wordBytes: number | undefined;
  /** Set if the present request is only read to find its end. */
  private isDropped = false;

  push(chunk: Buffer): void {
    this.text = (this.at === 0 ? this.text : this.text.slice(this.at)) + chunk.toString("latin1");
    this.at = 0;
  }

  get unreadBytes(): number {
    return this.text.length - this.at;
  }

  /** The memory of the request that has arrived in part, with all of the word that is arriving. */
  get keptBytes(): number {
    return this.wordsLeft === 0 || this.isDropped ? 0 : this.bytes + this.words.length * WORD_HEAP_BYTES;
  }

  /** Gives up the request that has arrived in part. `next` returns it without words, once it has ended. */
  drop(): void {
    this.isDropped = true;
    this.words = [];
  }

  /** Whether all that has arrived was returned as whole requests. */
  get isEmpty(): boolean {
    return this.unreadBytes === 0 && this.wordsLeft === 0;
  }

  /**
   * Returns the next request once all of it has arrived. Throws a refusal for bytes that are not a request, and the
   * connection must then end.
   */
  next(bytesMax: number): Request | undefined {
    const request = this.read(bytesMax);
    // Otherwise a silent client would keep its last request in memory, and so would the words of later requests.
    const isMostlyRead = this.at > SHARED_TEXT_BYTES_MAX && this.at > this.unreadBytes;
    if (isMostlyRead || (request === undefined && this.at > 0)) {
      const rest = this.text.slice(this.at);
      this.text = isMostlyRead ? lastingCopy(rest) : rest;
      this.at = 0;
    }
    return request;
  }

  /** The words of the whole requests that `next` will return, up to any bytes that are no request. */
  *peek(bytesMax: number): Generator<readonly string[]> {
    const copy = Object.assign(new Parser(), this, { words: [...this.words] }) as Parser;
    try {
      for (let request = copy.next(bytesMax); request !== undefined; request = copy.next(bytesMax)) yield request.words;
    } catch {
      // `next` will throw the same.
    }
  }

  private read(bytesMax: number): Request | undefined {
    while (this.wordsLeft === 0) {
      if (this.text.startsWith(PING, this.at)) {
        this.at += PING.length;
        return { words: ["PING"], bytes: PING.length };
      }
      // `redis-cli --pipe` sends an empty line.
      if (this.text.startsWith("\r\n", this.at)) this.at += 2;
      else {
        const count = this.readLine("*");
        if (count === undefined) return undefined;
        this.wordsLeft = count;
        this.bytes = 0;
        this.isDropped = false;
      }
    }
    for (; this.wordsLeft > 0; this.wordsLeft--) if (!this.readWord(bytesMax)) return undefined;
    const { words, bytes } = this;
    this.words = [];
    return { words, bytes };
  }

  private readWord(bytesMax: number): boolean {
    if (this.wordBytes === undefined) {
      this.wordBytes = this.readLine("$");
      if (this.wordBytes === undefined) return false;
      this.bytes += this.wordBytes + WORD_BYTES;
      if (this.bytes > bytesMax) this.drop();
    }
    // To close the connection would not do: some clients send their request again on the next one, for ever.
    if (this.isDropped) {
      const dropped = Math.min(this.wordBytes, this.unreadBytes);
      this.at += dropped;
      this.wordBytes -= dropped;
    }
    if (this.unreadBytes < this.wordBytes + 2) return false;
    const end = this.at + this.wordBytes;
    if (!this.text.startsWith("\r\n", end)) throw new Refusal("ERR Protocol error: invalid bulk length");
    if (!this.isDropped) this.words.push(this.text.slice(this.at, end));
    this.at = end + 2;
    this.wordBytes = undefined;
    return true;
  }

  private readLine(sign: "*" | "$"): number | undefined {
    const start = this.text.slice(this.at, this.at + LINE_BYTES_MAX);
    const line = start.slice(0, start.indexOf("\n") + 1);
    if (line === "" && start.length < LINE_BYTES_MAX) return undefined;
    if (!start.startsWith(sign)) {
      throw new Refusal(`ERR Protocol error: expected '${sign}'; inline commands are not taken, so use redis-cli`);
    }
    if (!LINE.test(line))
      throw new Refusal(`ERR Protocol error: invalid ${sign === "*" ? "multibulk" : "bulk"} length`);
    this.at += line.length;
    return Number(line.slice(1));
  }
}
