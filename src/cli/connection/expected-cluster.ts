/**
 * The headers `Murmur-Cluster` and `Expect: cluster=NAME`, which name the command's cluster in each request.
 * A node of another cluster refuses the request and changes nothing: two projects
 * with the same ports never write into each other's data.
 *
 * Nodes before release 0.6.0 know only `Expect`, which nginx removes. Caddy and nodes of release 0.1.0 refuse it. Such
 * an address is asked for the name of its cluster once, and then gets requests without that header.
 */
import { CommandFailure, EXIT } from "../exit.js";
import { shown } from "../output/terminal.js";

/** 417 Expectation Failed: the node belongs to another cluster, or does not know the header. */
export const EXPECTATION_FAILED = 417;

/** A node of another cluster responds at this URL; nothing was changed there. */
export class OtherCluster extends CommandFailure {
  constructor(
    url: string,
    readonly found: string,
    { name, file }: ExpectedCluster,
  ) {
    const other = shown(found);
    const remedy = `stop ${other}, or give ${name} other ports in ${file}; if you mean ${other}, name its file with --config`;
    const sentence = `${url} belongs to the cluster ${other}, not to ${name}: ${remedy}`;
    super(EXIT.failure, sentence, { code: "other-cluster", mayHaveApplied: false });
  }
}

export class ExpectedCluster {
  /** The URLs of nodes that belong to this cluster, but do not know the header. */
  private readonly confirmed = new Set<string>();

  constructor(
    readonly name: string,
    /** The cluster file, for messages. */
    readonly file: string,
    /** Asks a node for the name of its cluster. */
    private readonly clusterAt: (url: string) => Promise<string>,
  ) {}

  headersFor(url: string): Readonly<Record<string, string>> {
    return { "Murmur-Cluster": this.name, ...(this.confirmed.has(url) ? {} : { Expect: `cluster=${this.name}` }) };
  }

  /** After a 417: resolves when the request may be sent again, and fails when the node belongs to another cluster. */
  async confirm(url: string): Promise<void> {
    const found = await this.clusterAt(url);
    if (found !== this.name) throw new OtherCluster(url, found, this);
    this.confirmed.add(url);
  }
}
