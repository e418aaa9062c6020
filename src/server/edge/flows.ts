/**
 * Tells the flows of requests that cause an overload from those that only meet it. A *flow* is, for example, a connection.
 * As in FQ-CoDel (RFC 8290), nobody has to say which flows are light.
 */

/** A flow is light while it has sent at most this share of what the average flow has. */
const LIGHT_SHARE = 0.5;

export class Flows<Name> {
  private readonly requests = new Map<Name, number>();
  private total = 0;

  /** Counts a request, be it accepted or not. Returns whether its flow is light. */
  add(name: Name): boolean {
    const requests = (this.requests.get(name) ?? 0) + 1;
    this.requests.set(name, requests);
    this.total++;
    return requests <= (LIGHT_SHARE * this.total) / this.requests.size;
  }

  /** Halves all counts, so that recent requests count most, and forgets the flows that have ended. */
  age(): void {
    this.total = 0;
    for (const [name, requests] of this.requests) {
      if (requests < 1) this.requests.delete(name);
      else {
        this.requests.set(name, requests / 2);
        this.total += requests / 2;
      }
    }
  }
}
