/** The buckets of all adapters, a server of Hocuspocus, and a client of its protocol that counts acknowledgements. */
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { Server, type ServerConfiguration } from "@hocuspocus/server";
import * as decoding from "lib0/decoding";
import * as encoding from "lib0/encoding";
import * as Y from "yjs";

export const BUCKETS = {
  recent: { type: "siblings" },
  folded: { type: "row", writes: "agreed" },
  heads: { type: "register", writes: "agreed" },
  ops: { type: "row" },
};

export async function listening(configuration: Partial<ServerConfiguration>): Promise<{ server: Server; url: string }> {
  const server = new Server({ quiet: true, stopOnSignals: false, ...configuration });
  await once(server.httpServer.listen(0, "127.0.0.1"), "listening");
  return { server, url: `ws://127.0.0.1:${(server.httpServer.address() as AddressInfo).port}` };
}

const MESSAGE = { sync: 0, auth: 2, close: 7, status: 8 } as const;
const STEP = { one: 0, two: 1, update: 2 } as const;

/** Hocuspocus' own provider only estimates what is acknowledged, once it has connected again. */
export class Typist {
  readonly doc = new Y.Doc();
  readonly text = this.doc.getText("text");
  /** The clock of its own client up to which a server has acknowledged, and the number of acknowledgements. */
  acknowledged = 0;
  acks = 0;
  state: "away" | "connecting" | "synced" | "refused" = "away";
  url = "";
  private socket: WebSocket | undefined;
  /** The own clock at each update that is not acknowledged yet. */
  private sent: number[] = [];

  constructor(private readonly name: string) {
    this.doc.on("update", (update: Uint8Array, origin: unknown) => {
      if (origin !== this && this.state === "synced") this.sendUpdate(update);
    });
  }

  get isIdle(): boolean {
    return this.state === "synced" && this.sent.length === 0;
  }

  connect(url: string): this {
    const socket = new WebSocket(url);
    socket.binaryType = "arraybuffer";
    this.socket = socket;
    this.url = url;
    this.state = "connecting";
    this.sent = [];
    socket.addEventListener("open", () => {
      this.send(MESSAGE.auth, 0, new Uint8Array());
      this.send(MESSAGE.sync, STEP.one, Y.encodeStateVector(this.doc));
    });
    socket.addEventListener("message", ({ data }) => this.onMessage(new Uint8Array(data)));
    socket.addEventListener("close", () => {
      this.state = "away";
    });
    return this;
  }

  sendUpdate(update: Uint8Array, step: number = STEP.update): void {
    this.sent.push(Y.getState(this.doc.store, this.doc.clientID));
    this.send(MESSAGE.sync, step, update);
  }

  leave(): void {
    this.socket?.close();
  }

  private onMessage(message: Uint8Array): void {
    const decoder = decoding.createDecoder(message);
    decoding.readVarString(decoder);
    const kind = decoding.readVarUint(decoder);
    const step = decoding.readVarUint(decoder);
    if (kind === MESSAGE.close || (kind === MESSAGE.auth && step === 1)) this.state = "refused";
    if (kind === MESSAGE.status) {
      const clock = this.sent.shift() as number;
      if (step === 1) {
        this.acknowledged = clock;
        this.acks = this.acks + 1;
      }
    }
    if (kind !== MESSAGE.sync) return;
    const bytes = decoding.readVarUint8Array(decoder);
    if (step !== STEP.one) return Y.applyUpdate(this.doc, bytes, this);
    this.state = "synced";
    this.sendUpdate(Y.encodeStateAsUpdate(this.doc, bytes), STEP.two);
  }

  private send(kind: number, step: number, bytes: Uint8Array): void {
    const encoder = encoding.createEncoder();
    encoding.writeVarString(encoder, this.name);
    encoding.writeVarUint(encoder, kind);
    encoding.writeVarUint(encoder, step);
    encoding.writeVarUint8Array(encoder, bytes);
    this.socket?.send(encoding.toUint8Array(encoder));
  }
}

/** The updates of typing these texts, one after the other. */
export function updatesOf(texts: Iterable<string>, doc = new Y.Doc()): Uint8Array[] {
  const updates: Uint8Array[] = [];
  const onUpdate = (update: Uint8Array) => updates.push(update);
  doc.on("update", onUpdate);
  for (const each of texts) doc.getText("text").insert(doc.getText("text").length, each);
  doc.off("update", onUpdate);
  return updates;
}

export function textOf(doc: Y.Doc): string {
  return doc.getText("text").toString();
}

/** Two keystrokes of one client in the text `other`. `faulty` is the second with one wrong byte: it follows clock 9, not 0. */
export function faultyTyping(): Readonly<Record<"first" | "second" | "faulty", Uint8Array>> {
  const doc = new Y.Doc();
  doc.clientID = 5;
  doc.getText("other").insert(0, "a");
  const second = Uint8Array.of(1, 1, 5, 1, 0x84, 5, 0, 1, 0x62, 0);
  return { first: Y.encodeStateAsUpdate(doc), second, faulty: second.with(6, 9) };
}
