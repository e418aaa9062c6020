/**
 * A process of the floor (floor.ts). It passes bytes on to the port in its argument, or with 0 sends them back. It ends
 * together with its parent.
 */
import { type AddressInfo, connect, createServer } from "node:net";

const host = "127.0.0.1";
const port = Number(process.argv[2]);
const end = () => process.exit();

const server = createServer({ noDelay: true }, (socket) => {
  // Only the generator may connect.
  server.close();
  const next = port === 0 ? socket : socket.pipe(connect({ host, port, noDelay: true }).on("error", end));
  next.pipe(socket.on("error", end));
});
server.listen(0, host, () => process.send?.((server.address() as AddressInfo).port, undefined, undefined, () => {}));
process.once("disconnect", end);
// Ctrl-C sends a signal to all processes of the group, but the generator decides when its floor ends.
for (const signal of ["SIGINT", "SIGHUP"] as const) process.on(signal, () => {});
