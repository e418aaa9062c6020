/** The carts that examples/cart-merge.js merges. */

export interface Cart {
  readonly lines: Readonly<Record<string, { readonly item: string; readonly quantity: number }>>;
  readonly removed: readonly string[];
}

export const EXAMPLE = new URL("../../../../examples/cart-merge.js", import.meta.url);
export const CART_TYPE = "application/json";
export const EMPTY: Cart = { lines: {}, removed: [] };

export function withLine({ lines, removed }: Cart, id: string): Cart {
  return { lines: { ...lines, [id]: { item: id, quantity: 1 } }, removed };
}

export function withoutLine({ lines, removed }: Cart, id: string): Cart {
  const { [id]: _taken, ...others } = lines;
  return { lines: others, removed: [...removed, id] };
}
