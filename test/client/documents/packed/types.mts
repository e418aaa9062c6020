/** TypeScript code that uses the adapters. .ci/peers compiles it against the packed package. */
import { Server } from "@hocuspocus/server";
import type { MurmurClient } from "murmurdb/client";
import { Murmur } from "murmurdb/hocuspocus";
import { MurmurPubSub, MurmurShareDB } from "murmurdb/sharedb";
import { type Binding, YjsStore } from "murmurdb/yjs";
import ShareDB from "sharedb";
import * as Y from "yjs";

export function use(client: MurmurClient): [Promise<Binding>, Server, ShareDB] {
  const db = new MurmurShareDB({ client });
  return [
    new YjsStore({ client }).open("notes", new Y.Doc()),
    new Server({ extensions: [new Murmur({ client, initial: (doc, name) => doc.getText().insert(0, name) })] }),
    new ShareDB({ db, pubsub: new MurmurPubSub({ db }) }),
  ];
}
