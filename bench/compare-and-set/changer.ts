/** Clients that change keys by compare-and-set, each key on the version that they know. */
import { HttpConnection } from "../shared/closed-loop.js";

/** `refused`: the key has another version. `failed`: any other error. */
export type End = { readonly kind: "made" | "refused"; readonly version: string } | { readonly kind: "failed" };

/** One connection, which makes one change at a time. */
export interface Changer {
  /** `version`: that the key must have; undefined: it must have no value. */
  change(key: string, version: string | undefined, value: string, onEnd: (end: End) => void): void;
  close(): void;
}

/** Changes keys of an agreed bucket, or writes keys of another one without a condition. */
export class HttpChanger implements Changer {
  private constructor(
    private readonly connection: HttpConnection,
    private readonly bucket: string,
    private readonly isConditional: boolean,
  ) {}

  static async open(port: number, bucket: string, isConditional: boolean): Promise<HttpChanger> {
    return new HttpChanger(await HttpConnection.open(port), bucket, isConditional);
  }

  change(key: string, version: string | undefined, value: string, onEnd: (end: End) => void): void {
    const precondition = version === undefined ? "If-None-Match: *" : `If-Match: ${version}`;
    const lines = [
      `PUT /v1/buckets/${this.bucket}/keys/${key}?timeout=30s HTTP/1.1`,
      "Host: 127.0.0.1",
      ...(this.isConditional ? [precondition] : []),
      `Content-Length: ${value.length}`,
    ];
    this.connection.ask(
      `${lines.join("\r\n")}\r\n\r\n${value}`,
      (status, head) => onEnd(endOf(status, head)),
      () => onEnd({ kind: "failed" }),
    );
  }

  close(): void {
    this.connection.close();
  }
}

function endOf(status: number, head: string): End {
  const isMade = status >= 200 && status < 300;
  const version = /\r\netag: (\S+)/i.exec(head)?.[1];
  if (version === undefined || !(isMade || status === 412)) return { kind: "failed" };
  return { kind: isMade ? "made" : "refused", version };
}
