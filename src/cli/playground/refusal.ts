/**
 * A request of the playground's page that is not served, with a sentence for its user.
 */
export class Refusal extends Error {
  constructor(
    readonly status: number,
    sentence: string,
  ) {
    super(sentence);
  }
}
