/** Clients that read several accounts at one moment, and write them together if none has changed. */
import { HttpConnection } from "../shared/closed-loop.js";

/** An account that was never written has no version, and the balance 0. */
export interface Account {
  readonly key: string;
  readonly version: string | undefined;
  readonly balance: number;
}

/** One connection, which makes one request at a time. Undefined is the result of a request that has failed. */
export interface Teller {
  read(keys: readonly string[]): Promise<Account[] | undefined>;
  /** Stores the balances if all accounts still have their versions, and says whether it did. */
  write(accounts: readonly Account[]): Promise<boolean | undefined>;
  close(): void;
}

let names = 0;

/** Sends the requests of `db.transaction`, each write with an idempotency key. */
export class HttpTeller implements Teller {
  private constructor(
    private readonly connection: HttpConnection,
    private readonly bucket: string,
  ) {}

  static async open(port: number, bucket: string): Promise<HttpTeller> {
    return new HttpTeller(await HttpConnection.open(port), bucket);
  }

  async read(keys: readonly string[]): Promise<Account[] | undefined> {
    const { status, body } = await this.post({ reads: keys.map((key) => ({ bucket: this.bucket, key })) }, []);
    if (status !== 200) return undefined;
    const { results } = JSON.parse(body) as { results: readonly { value?: string; context?: string }[] };
    return results.map(({ value = "", context }, index) => ({
      key: keys[index] as string,
      version: context,
      balance: Number(atob(value)),
    }));
  }

  async write(accounts: readonly Account[]): Promise<boolean | undefined> {
    const writes = accounts.map(({ key, version, balance }) => ({
      bucket: this.bucket,
      key,
      value: btoa(String(balance)),
      ifVersion: version,
      ifAbsent: version === undefined,
    }));
    const { status } = await this.post({ writes, firstAttempt: true }, [`Idempotency-Key: transfer-${++names}`]);
    return status === 200 || status === 412 ? status === 200 : undefined;
  }

  close(): void {
    this.connection.close();
  }

  private post(fields: object, headers: readonly string[]): Promise<{ status: number; body: string }> {
    const json = JSON.stringify({ ...fields, timeoutMs: 20_000 });
    const lines = [
      "POST /v1/transaction HTTP/1.1",
      "Host: 127.0.0.1",
      "Content-Type: application/json",
      `Content-Length: ${json.length}`,
      ...headers,
    ];
    return new Promise((resolve, reject) =>
      this.connection.ask(
        `${lines.join("\r\n")}\r\n\r\n${json}`,
        (status, _head, body) => resolve({ status, body }),
        reject,
      ),
    );
  }
}
