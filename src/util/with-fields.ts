/**
 * `{ ...base, ...fields, ...more }` for hot paths on which these add to `base`.
 *
 * In Node.js 20, a literal that begins with a spread and then adds a field gets a hidden class of its own each time. That
 * takes ten times as long as this copy, and each function that reads such an object then misses its inline caches.
 *
 * Pass no object whose keys come from outside, because a key `__proto__` would set the prototype of the copy.
 */
export function withFields<Base, const Fields, const More = unknown>(
  base: Base,
  fields: Fields,
  more?: More,
): Base & Fields & More {
  return Object.assign({}, base, fields, more);
}
