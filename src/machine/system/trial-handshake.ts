/**
 * Tries a node's certificate in a TLS handshake with itself, in memory.
 *
 * Signatures, names and dates do not show whether TLS accepts a certificate: each CA above it can limit its names and
 * purposes. A cluster that adopts a bad one seems well, because open links stay, and then loses a node at each restart.
 */
import { once } from "node:events";
import { duplexPair } from "node:stream";
import { connect, createServer, type TLSSocket } from "node:tls";
import { messageOf } from "../../util/text.js";
import type { TlsMaterial } from "./tls.js";

/** What OpenSSL's reasons mean for the operator. */
const EXPLANATIONS: readonly (readonly [reason: RegExp, explanation: string])[] = [
  [/purpose/i, "nodes dial each other, so the certificate and each CA above it must allow serverAuth and clientAuth"],
  [/subtree|name.constraint/i, "the name constraints of a CA above it forbid one of its names"],
  [/unable.to.(get|verify)/i, "the file of the CA must have all CAs above the certificate, up to their root"],
];

/** Why nodes with these files could not connect to each other, or undefined if they can. */
export async function handshakeTrouble(material: TlsMaterial): Promise<string | undefined> {
  try {
    await shakeHands(material);
    return undefined;
  } catch (error) {
    const reason = messageOf(error).trim();
    const explanation = EXPLANATIONS.find(([pattern]) => pattern.test(reason))?.[1];
    return explanation === undefined ? reason : `${explanation} (${reason})`;
  }
}

async function shakeHands(material: TlsMaterial): Promise<void> {
  // A server that rejects its client closes the connection without the reason, so it is asked afterwards.
  const server = createServer({ ...material, requestCert: true, rejectUnauthorized: false });
  const [dialling, accepting] = duplexPair();
  const client = connect({
    ...material,
    socket: dialling,
    rejectUnauthorized: true,
    checkServerIdentity: () => undefined,
  });
  // The end of the trial may cause further errors.
  client.on("error", () => {});
  try {
    const dialled = once(client, "secureConnect");
    const served = new Promise<TLSSocket>((resolve, reject) => {
      server.on("secureConnection", resolve).on("tlsClientError", reject).emit("connection", accepting);
    });
    const [, accepted] = await Promise.all([dialled, served]);
    if (!accepted.authorized) throw new Error(String(accepted.authorizationError));
  } finally {
    client.destroy();
    accepting.destroy();
  }
}
