/**
 * Brings the full-text index in the file articles.index up to date, and searches it: docs/feed.md.
 *
 *     npx murmur bucket set articles --feed on
 *     npx murmur put articles tea '{"title":"Tea","text":"Green tea is not fermented."}'
 *     node examples/search.js http://127.0.0.1:8101 green tea
 */
import { MurmurClient } from "murmurdb/client";
import { SearchIndex } from "./search-index.js";

const [node, ...words] = process.argv.slice(2);
const db = new MurmurClient({ nodes: [node] });
const index = new SearchIndex("articles.index");
await index.keepInStep(db.bucket("articles"), { follow: false });
console.log(index.search(words.join(" ")).join("\n") || "no article has all these words");
await db.close();
