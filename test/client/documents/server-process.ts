/** A server of Hocuspocus in a process of its own, so that it can be killed. Its arguments are the addresses of nodes. */
import { MurmurClient } from "../../../src/client/client.js";
import { Murmur } from "../../../src/client/documents/hocuspocus.js";
import { listening } from "./harness.js";

const client = new MurmurClient({ nodes: process.argv.slice(2), onlyGivenNodes: true });
const { url } = await listening({ extensions: [new Murmur({ client, onError: () => {} })] });
process.on("disconnect", () => process.exit());
process.send?.(url);
