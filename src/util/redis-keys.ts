/**
 * The stored form of the keys of Redis' clients.
 *
 * A bucket belongs to one database, whose keys it stores as they are. The bucket `redis` belongs to database 0, and also
 * has the keys of databases 1 to 15 that no rule places. Each of these is stored behind a *mark*:
 *
 *     | 0xff | the number of the database | the key
 *
 * UTF-8 never has the byte 0xff, so no marked key is equal to a key that is text, and earlier releases stored no others.
 * A key that begins with 0xff itself gets a mark with the number 0, which stands for the bucket's own database.
 */

const MARK = "\xff";
const MARK_BYTES = 2;
/** The number of databases that exist without any rule in the cluster file. */
export const DATABASES = 16;

/**
 * The name under which a key is stored. Both names are binary strings, with one character for each byte. `db` is 0 for
 * the bucket's own database.
 */
export function storedName(db: number, name: string): string {
  return db === 0 && !name.startsWith(MARK) ? name : MARK + String.fromCharCode(db) + name;
}

/**
 * The reverse of `storedName`. Returns undefined for a name that `storedName` never gives: such a key can only have
 * been written over HTTP.
 */
export function parseStoredName(stored: string): { readonly db: number; readonly name: string } | undefined {
  if (!stored.startsWith(MARK)) return { db: 0, name: stored };
  const db = stored.charCodeAt(1);
  const name = stored.slice(MARK_BYTES);
  return db < DATABASES && name !== "" && storedName(db, name) === stored ? { db, name } : undefined;
}

/** The length of a stored key as `keyBytesMax` counts it: without its mark. */
export function unmarkedBytes(key: Uint8Array): number {
  return key[0] === MARK.charCodeAt(0) ? key.length - MARK_BYTES : key.length;
}
