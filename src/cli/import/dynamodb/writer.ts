/**
 * Writes items through DynamoDB's API, so that they are validated like those of any client. A put may be repeated, so
 * what fails for a reason outside the item is sent again, long enough to outlast a restart of the cluster.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { Item } from "../../../server/dynamodb/values/value.js";
import { equalJitterMs } from "../../../util/backoff.js";
import { Cluster, failureOf, jsonOf, NoResponse } from "../../connection/cluster.js";
import { CommandFailure, EXIT, usage } from "../../exit.js";
import { shown } from "../../output/terminal.js";
import { ATTEMPTS_MAX, BACKOFF } from "../sender.js";
import { YieldingNote } from "../yielding.js";

export const BATCH_ITEMS_MAX = 25;
const RESPONSE_MS_MAX = 30_000;
/** The errors that another attempt would get too. */
const REFUSALS = [
  "ValidationException",
  "ConditionalCheckFailedException",
  "ResourceInUseException",
  "LimitExceededException",
  "UnknownOperationException",
];

interface TableResponse {
  /** The name of DynamoDB's error. */
  readonly error?: string | undefined;
  readonly message?: string;
  readonly Table?: {
    readonly KeySchema: readonly { readonly AttributeName: string }[];
    readonly AttributeDefinitions: readonly { readonly AttributeName: string; readonly AttributeType: string }[];
    readonly GlobalSecondaryIndexes?: readonly { readonly IndexName: string }[];
  };
  readonly TimeToLiveDescription?: { readonly AttributeName?: string };
  readonly UnprocessedItems?: Readonly<Record<string, readonly unknown[]>>;
}

export class TableWriter {
  readonly yielding: YieldingNote = new YieldingNote();
  /** Each route tries another node first. They rotate, so a node that drains or is cut off stops no batch. */
  private readonly routes: readonly Cluster[];
  private batches = 0;

  constructor(
    { urls, expected, priority }: Cluster,
    private readonly table: string,
  ) {
    this.routes = urls.map(
      (_, first) => new Cluster([...urls.slice(first), ...urls.slice(0, first)], RESPONSE_MS_MAX, expected, priority),
    );
  }

  async keyNames(route: number = 0): Promise<string[]> {
    const { Table, error, message } = await this.ask("DescribeTable", { TableName: this.table }, route);
    if (Table !== undefined) return Table.KeySchema.map((key) => key.AttributeName);
    if (route + 1 < this.routes.length) return this.keyNames(route + 1);
    throw new CommandFailure(error === "ValidationException" ? EXIT.usage : EXIT.levelNotMet, `--table: ${message}`);
  }

  /** Stores items with different keys. Returns for each why the table refuses it, or undefined. */
  async store(items: readonly Item[]): Promise<(string | undefined)[]> {
    const refusal = await this.storeAll(items);
    if (refusal === undefined || items.length === 1) return items.map(() => refusal);
    // One invalid item makes a node refuse the whole batch.
    const middle = items.length >> 1;
    return [...(await this.store(items.slice(0, middle))), ...(await this.store(items.slice(middle)))];
  }

  /** Sends a request that does no harm if it arrives twice, until it succeeds or the response has a refusal. */
  call(operation: string, request: object): Promise<TableResponse> {
    return this.insist(async (route) => {
      const response = await this.ask(operation, { ...request, TableName: this.table }, route);
      const { error, message } = response;
      if (error === undefined || REFUSALS.includes(error)) return response;
      return new CommandFailure(EXIT.levelNotMet, message ?? error);
    });
  }

  private storeAll(items: readonly Item[]): Promise<string | undefined> {
    let left: readonly unknown[] = items.map((item) => ({ PutRequest: { Item: item } }));
    return this.insist(async (route) => {
      const request = { RequestItems: { [this.table]: left } };
      const { error, message, UnprocessedItems = {} } = await this.ask("BatchWriteItem", request, route);
      if (error === "ValidationException") return message ?? error;
      if (error === undefined) left = Object.values(UnprocessedItems).flat();
      if (left.length === 0) return undefined;
      return new CommandFailure(EXIT.levelNotMet, message ?? "the cluster has left items unprocessed");
    });
  }

  /** Repeats `send` at one node after the other, while it returns a failure or gets no response. */
  private async insist<Result>(send: (route: number) => Promise<Result | CommandFailure>): Promise<Result> {
    const batch = this.batches++;
    for (let attempt = 1; ; attempt++) {
      const result = await send(batch + attempt).catch((error) =>
        error instanceof NoResponse ? error : Promise.reject(error),
      );
      if (!(result instanceof CommandFailure)) return result;
      if (attempt === ATTEMPTS_MAX) throw result;
      await sleep(equalJitterMs(attempt - 1, BACKOFF, Math.random()));
    }
  }

  /** Throws the errors that end the import. */
  private async ask(operation: string, request: object, route: number): Promise<TableResponse> {
    const response = await (this.routes[route % this.routes.length] as Cluster).ask({
      method: "POST",
      path: "/",
      isRepeatable: true,
      headers: { "X-Amz-Target": `DynamoDB_20120810.${operation}`, "Content-Type": "application/x-amz-json-1.0" },
      body: Buffer.from(JSON.stringify(request)),
    });
    if (response.header("x-amzn-requestid") === "") {
      throw new CommandFailure(
        EXIT.failure,
        `${response.url} does not serve DynamoDB's API (status ${response.status}): see the settings of its proxy`,
      );
    }
    if (response.header("murmur-waited") !== "") this.yielding.onYielded();
    const received = jsonOf(response) as TableResponse & { readonly __type?: string };
    const error = received.__type?.split("#").at(-1);
    const detail = received.message ?? "";
    if (error === "UnrecognizedClientException") throw failureOf({ code: "unauthorized", detail });
    if (error === "AccessDeniedException") throw failureOf({ code: "forbidden", detail });
    if (error === "ResourceNotFoundException") {
      throw usage(
        `--table: there is no table ${shown(this.table)}; run CreateTable first, or the commands that \`murmur export\` has printed`,
      );
    }
    return { ...received, error };
  }
}
