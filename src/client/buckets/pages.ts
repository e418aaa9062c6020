/**
 * Follows the pages of a listing, for the client and the CLI. It imports nothing, so that the CLI starts quickly.
 */

/** Yields the pages from `first` on. Each is requested only when the caller has dealt with the one before it. */
export async function* pagesFrom<Page extends { readonly next?: string | null | undefined }>(
  first: string | undefined,
  ask: (from: string | undefined) => Promise<Page>,
): AsyncGenerator<Page> {
  let from = first;
  do {
    const page = await ask(from);
    yield page;
    from = page.next ?? undefined;
  } while (from !== undefined);
}
