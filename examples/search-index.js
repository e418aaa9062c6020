/**
 * A full-text index that a feed keeps in step with a bucket: docs/feed.md. The bucket has values such as
 * { "title": "Tea", "text": "Green tea is not fermented." }.
 *
 *     buckets:
 *       articles: { feed: true }
 *
 * The index and its cursor are saved together, in one file. So after a crash the cursor is exactly as old as the index,
 * and the feed repeats what the index lacks. With a search engine, save the cursor after the engine has stored the change.
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";

const SAVE_EVERY_MS = 5000;

export class SearchIndex {
  /** The words of each key, and the keys of each word. */
  #words = new Map();
  #keys = new Map();
  #cursor = "start";

  /** Opens the index in this file, or an empty one if there is no such file. */
  constructor(file) {
    this.file = file;
    if (!existsSync(file)) return;
    const { cursor, words } = JSON.parse(readFileSync(file, "utf8"));
    this.#cursor = cursor;
    for (const [key, ofKey] of words) this.#set(key, ofKey);
  }

  /** The keys whose values have all words of the query. */
  search(query) {
    const [first, ...others] = wordsOf(query).map((word) => this.#keys.get(word) ?? new Set());
    return [...(first ?? [])].filter((key) => others.every((keys) => keys.has(key))).sort();
  }

  /**
   * Applies the changes of a bucket. A server calls it once, with a `signal`, and searches meanwhile. With
   * `follow: false` it returns when the index has caught up.
   */
  async keepInStep(bucket, options) {
    let savedMs = Date.now();
    try {
      for await (const change of bucket.changes({ ...options, after: this.#cursor })) {
        if (change.kind === "reset") for (const key of [...this.#words.keys()]) this.#set(key, []);
        else if (change.kind === "delete") this.#set(change.key, []);
        else if (change.kind === "put") this.#set(change.key, wordsOf(textOf(change.values)));
        this.#cursor = change.cursor;
        if (Date.now() - savedMs < SAVE_EVERY_MS) continue;
        this.#save();
        savedMs = Date.now();
      }
    } finally {
      this.#save();
    }
  }

  /** Replaces the words of a key. So a change that comes twice does no harm, and no old value is needed. */
  #set(key, words) {
    for (const word of this.#words.get(key) ?? []) {
      const keys = this.#keys.get(word);
      keys.delete(key);
      if (keys.size === 0) this.#keys.delete(word);
    }
    for (const word of words) this.#keys.set(word, (this.#keys.get(word) ?? new Set()).add(key));
    if (words.length === 0) this.#words.delete(key);
    else this.#words.set(key, words);
  }

  #save() {
    writeFileSync(`${this.file}.new`, JSON.stringify({ cursor: this.#cursor, words: [...this.#words] }), { flush: true });
    renameSync(`${this.file}.new`, this.file);
  }
}

/** The text of a key. It has several values if its bucket keeps siblings. */
function textOf(values) {
  return values.map((value) => `${value?.title ?? ""} ${value?.text ?? ""}`).join(" ");
}

function wordsOf(text) {
  return [...new Set(text.toLowerCase().match(/[\p{L}\p{N}]+/gu))];
}
