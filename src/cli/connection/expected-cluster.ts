/**
 * The header `Murmur-Cluster`, which names the command's cluster in each request.
 * A node of another cluster refuses the request and changes nothing: two projects
 * with the same ports never write into each other's data.
 */
import { CommandFailure, EXIT } from "../exit.js";
import { shown } from "../output/terminal.js";

/** 417 Expectation Failed: the node belongs to another cluster. */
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
  constructor(
    readonly name: string,
    /** The cluster file, for messages. */
    readonly file: string,
    /** Asks a node for the name of its cluster. */
    private readonly clusterAt: (url: string) => Promise<string>,
  ) {}

  get headers(): Readonly<Record<string, string>> {
    return { "Murmur-Cluster": this.name };
  }

  /** Fails if the node belongs to another cluster, and names that. The node's refusal of a request does not. */
  async confirm(url: string): Promise<void> {
    const found = await this.clusterAt(url);
    if (found !== this.name) throw new OtherCluster(url, found, this);
  }
}
