/**
 * Network addresses, the paths of keys in URLs, and the errors of ports and connections.
 */

/** `host:port` as in URLs (RFC 3986, 3.2), where an IPv6 address is in brackets. */
export function authority(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Whether only processes on this machine can connect to this host. */
export function isLoopback(host: string): boolean {
  return host === "localhost" || host === "::1" || /^127(\.(0|[1-9]\d?|1\d\d|2[0-4]\d|25[0-5])){3}$/.test(host);
}

/** Whether the host of a URL is this machine. */
export function isLocalUrl(url: string): boolean {
  return isLoopback(new URL(url).hostname.replace(/^\[|\]$/g, ""));
}

const PLAIN_KEY = /^[A-Za-z0-9_-]+$/;

/**
 * The URL path of a key. Proxies may rewrite URLs (`..`, `%2F`), so only a key of plain characters is written as it is;
 * all others are in base64url.
 */
export function keyPath(bucket: string, key: string): string {
  return pathBelow(bucket, "keys", key);
}

/** The URL path of all cells of a key together. */
export function partitionPath(bucket: string, key: string): string {
  return pathBelow(bucket, "partitions", key);
}

function pathBelow(bucket: string, folder: string, key: string): string {
  const name = PLAIN_KEY.test(key) ? `${folder}/${key}` : `${folder}64/${base64url(key)}`;
  return `/v1/buckets/${bucket}/${name}`;
}

export function ownersPath(bucket: string, key: string): string {
  return PLAIN_KEY.test(key) ? `/v1/owners/${bucket}/${key}` : `/v1/owners64/${bucket}/${base64url(key)}`;
}

function base64url(key: string): string {
  return Buffer.from(key, "utf8").toString("base64url");
}

interface Listening {
  readonly node: string;
  /** The users of the port: "peers", "clients" or "administration". */
  readonly purpose: string;
  /** The port's name in the cluster file. */
  readonly field: "peer" | "http" | "admin";
  readonly bind: string;
  readonly port: number;
}

/** Why a port could not be opened, with the remedy in the message. */
export function listenError(listening: Listening, error: NodeJS.ErrnoException): Error {
  return new Error(listenErrorText(listening, error), { cause: error });
}

function listenErrorText({ node, purpose, field, bind, port }: Listening, error: NodeJS.ErrnoException): string {
  // A host such as localhost has two addresses. The error says which one failed.
  const { address = bind } = error as { readonly address?: string };
  const start = `node ${node} cannot listen for ${purpose} on ${authority(address, port)}`;
  switch (error.code) {
    case "EADDRINUSE":
      return `${start}: the port is in use. Stop the process that has it, or give the node another "${field}" port.`;
    case "EACCES":
      return `${start}: permission denied. Use a "${field}" port above 1023.`;
    case "EADDRNOTAVAIL":
    case "ENOTFOUND":
      return `${start}: this machine has no such address. Set "bind" to one of its own.`;
    default:
      return `${start}: ${error.message}`;
  }
}

/** Errors of OpenSSL about a certificate whose authority is not known. */
const UNKNOWN_AUTHORITY: ReadonlySet<string> = new Set([
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "UNABLE_TO_GET_ISSUER_CERT",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
  "CERT_SIGNATURE_FAILURE",
]);

/** Matches the other errors of a certificate's check. Node.js calls those UNSPECIFIED for which it has no name. */
const REFUSED_CERTIFICATE =
  /^(CERT_|ERROR_IN_CERT_|UNABLE_TO_DE(CRYPT|CODE)_|(INVALID_(CA|PURPOSE)|PATH_LENGTH_EXCEEDED|UNSPECIFIED)$)/;

/** Matches OpenSSL's errors for a server that responds to a TLS handshake with something that is not TLS. */
const NO_TLS = /wrong.version.number|packet.length.too.long/i;

/**
 * Says why a client cannot speak https with a node, and what to do. Returns undefined for other errors. `ca` is the
 * name of the setting, such as an option, that gives the client its trusted certificate authorities.
 */
export function tlsTrouble({ code = "", message }: NodeJS.ErrnoException, ca: string): string | undefined {
  if (UNKNOWN_AUTHORITY.has(code)) {
    return `its certificate is signed by an unknown certificate authority (${code}); give the ca.crt of its cluster as ${ca}`;
  }
  if (code === "CERT_HAS_EXPIRED") {
    return "its certificate or its certificate authority (CA) has expired; `murmur certs` renews a certificate, and `murmur certs --new-ca` replaces the CA";
  }
  if (code === "CERT_NOT_YET_VALID") return "its certificate is not valid yet; check the clocks of both machines";
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") {
    const remedy = "use the name in cluster.yaml, or add this one to security.allowedHosts and run `murmur certs`";
    return `its certificate is not for this address (${message}); ${remedy}`;
  }
  if (REFUSED_CERTIFICATE.test(code))
    return `TLS refuses its certificate (${message}); \`murmur config check\` says why`;
  return NO_TLS.test(`${code} ${message}`)
    ? "it does not speak https; a node does when it has security.tls"
    : undefined;
}

/**
 * Whether the error came before the connection was open, so that even a write can be sent again. The code does not tell:
 * EHOSTUNREACH and ENETUNREACH also come from reads of open connections.
 */
export function isConnectError({ syscall, cause, errors }: NodeJS.ErrnoException & { errors?: unknown }): boolean {
  if (syscall !== undefined) return syscall === "connect" || syscall === "getaddrinfo";
  // A host with several addresses gives an error for each. Libraries such as axios wrap the system's error.
  const inner: unknown[] = Array.isArray(errors) ? errors : [cause];
  return inner.length > 0 && inner.every((each) => typeof each === "object" && each && isConnectError(each as Error));
}

/** Whether an address has a user, a password or a query, which is where people put a token. */
export function mayHaveSecret({ username, password, search }: URL): boolean {
  return username !== "" || password !== "" || search !== "";
}

/** An address for a message, without those parts. It need not be a valid URL. */
export function withoutSecrets(address: string): string {
  return address.replace(/^(\w+:\/\/)?.*@/s, "$1***@").replace(/([?#]).*/s, "$1***");
}
