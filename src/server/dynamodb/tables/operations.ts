/**
 * The operations on tables, their tags and their time to live, and those that tools call before they use a table.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { operatorOf } from "../../layout/deciding.js";
import type { Survey } from "../../survey/survey.js";
import type { RequestCall } from "../call.js";
import { DynamoError, excerpt, invalid } from "../errors.js";
import type { Input } from "../operation.js";
import { type Shape, validate } from "../shapes.js";
import { onlyForStandIn } from "../unsupported.js";
import { targetOf } from "../wire.js";
import { BuiltIndexes } from "./built-indexes.js";
import { currentTable } from "./cache.js";
import { Catalog } from "./catalog.js";
import { created, tagged, untagged, updated, withTimeToLive } from "./changes.js";
import type { Definition } from "./definition.js";
import { type Condition, descriptionOf } from "./description.js";
import { Lifecycle, noSuchTable } from "./lifecycle.js";
import { localState, phaseOf } from "./logged.js";
import { ACCOUNT, isArn, nameIn, regionOf } from "./names.js";
import * as requests from "./requests.js";
import { Sizes } from "./sizes.js";
import { continuousBackupsOf, type StreamAndEncryption, withRecovery } from "./stand-in.js";

type TableOperation = (input: Input, call: RequestCall) => object | Promise<object>;

const BUILD_WAIT_MS = 2000;
/** DynamoDB's default quotas. Nothing enforces them here. */
const LIMITS = {
  AccountMaxReadCapacityUnits: 80_000,
  AccountMaxWriteCapacityUnits: 80_000,
  TableMaxReadCapacityUnits: 40_000,
  TableMaxWriteCapacityUnits: 40_000,
};

export function tableOperations(survey: Survey): Record<string, TableOperation> {
  const estimates = new Sizes();
  const built = new BuiltIndexes(survey);
  return {
    async CreateTable(input, call) {
      const request = named(requests.CREATE_TABLE, input);
      checkStreamAndEncryption(call, request);
      const lifecycle = administer(call, request.TableName);
      const table = created(request, regionOf(call.request.headers), call.edge.wallMs());
      await lifecycle.create(table);
      if (phaseOf(localState(call.edge), table) === "new") {
        return { TableDescription: descriptionOf(table, { status: "CREATING", unbuilt: [] }) };
      }
      return { TableDescription: await describedSoon(built, call, table) };
    },
    async UpdateTable(input, call) {
      const request = named(requests.UPDATE_TABLE, input);
      checkStreamAndEncryption(call, request);
      const table = await change(call, request.TableName, (before) => updated(before, request, call.edge.wallMs()));
      return { TableDescription: await describedSoon(built, call, table) };
    },
    async DeleteTable(input, call) {
      const { TableName } = named(requests.ONE_TABLE, input);
      const table = shown(call, await administer(call, TableName).delete(TableName));
      return { TableDescription: descriptionOf(table, { status: "DELETING", unbuilt: [] }) };
    },
    async DescribeTable(input, call) {
      const table = await visibleTable(call, named(requests.ONE_TABLE, input).TableName);
      const [condition, sizes] = await Promise.all([conditionOf(built, call, table), estimates.of(call.edge, table)]);
      return { Table: descriptionOf(table, { ...condition, sizes }) };
    },
    ListTables: listTables,
    async UpdateTimeToLive(input, call) {
      const { TableName, TimeToLiveSpecification } = named(requests.UPDATE_TIME_TO_LIVE, input);
      const { AttributeName, Enabled } = TimeToLiveSpecification;
      await change(call, TableName, (table) => withTimeToLive(table, AttributeName, Enabled));
      return { TimeToLiveSpecification };
    },
    async DescribeTimeToLive(input, call) {
      const { timeToLive } = await visibleTable(call, named(requests.ONE_TABLE, input).TableName);
      const TimeToLiveStatus = timeToLive === undefined ? "DISABLED" : "ENABLED";
      return { TimeToLiveDescription: { TimeToLiveStatus, AttributeName: timeToLive?.attribute } };
    },
    async TagResource(input, call) {
      const { ResourceArn, Tags } = validate(requests.TAG_RESOURCE, input);
      await byArn(ResourceArn, (name) => change(call, name, (table) => tagged(table, Tags)));
      return {};
    },
    async UntagResource(input, call) {
      const { ResourceArn, TagKeys } = validate(requests.UNTAG_RESOURCE, input);
      await byArn(ResourceArn, (name) => change(call, name, (table) => untagged(table, TagKeys)));
      return {};
    },
    async ListTagsOfResource(input, call) {
      const { ResourceArn } = validate(requests.LIST_TAGS, input);
      return { Tags: (await byArn(ResourceArn, (name) => visibleTable(call, name))).tags };
    },
    DescribeContinuousBackups: (input, call) =>
      continuousBackups(call, named(requests.ONE_TABLE, input).TableName, visibleTable),
    UpdateContinuousBackups(input, call) {
      const { TableName, PointInTimeRecoverySpecification: asked } = named(requests.UPDATE_CONTINUOUS_BACKUPS, input);
      const { config, wallMs } = call.edge;
      const store = () => change(call, TableName, (table) => withRecovery(table, asked, wallMs()));
      if (config.isStandIn) return continuousBackups(call, TableName, store);
      if (asked.PointInTimeRecoveryEnabled) throw onlyForStandIn("PointInTimeRecoveryEnabled");
      return continuousBackups(call, TableName, visibleTable);
    },
    ListBackups(input) {
      validate(requests.LIST_BACKUPS, input);
      return { BackupSummaries: [] };
    },
    DescribeLimits: () => LIMITS,
    DescribeEndpoints: (_, { request }) => ({
      Endpoints: [{ Address: request.headers.host, CachePeriodInMinutes: 1440 }],
    }),
  };
}

/** Validates a request about one table, and replaces an ARN by the table's name. */
function named<Request extends { readonly TableName: string }>(shape: Shape<Request>, input: Input): Request {
  if ((input.TableName ?? undefined) === undefined) {
    throw invalid("The parameter 'TableName' is required but was not present in the request");
  }
  const request = validate(shape, input);
  return { ...request, TableName: nameIn(request.TableName) };
}

/** Checks that the request may change the table, and logs it like other administration. */
function administer(call: RequestCall, name: string): Lifecycle {
  const { edge, request } = call;
  call.requireRole("admin", name);
  const [token, address] = [edge.access?.tokenOf(request.headers)?.id, request.socket.remoteAddress];
  edge.log.info("administration", { request: `${targetOf(request).name} ${name}`, token, address });
  return new Lifecycle(edge, operatorOf(call), call.caller);
}

function checkStreamAndEncryption({ edge }: RequestCall, request: StreamAndEncryption): void {
  if (edge.config.isStandIn) return;
  if (request.StreamSpecification?.StreamEnabled) throw onlyForStandIn("StreamSpecification");
  if (request.SSESpecification?.Enabled) throw onlyForStandIn("SSESpecification");
}

/** Hides the settings that have no effect (`inert`), unless the cluster is configured as a stand-in for DynamoDB. */
function shown({ edge }: RequestCall, table: Definition): Definition {
  return edge.config.isStandIn ? table : { ...table, inert: undefined };
}

async function change(call: RequestCall, name: string, edit: (table: Definition) => Definition): Promise<Definition> {
  return shown(call, await administer(call, name).change(name, edit));
}

async function visibleTable(call: RequestCall, name: string): Promise<Definition> {
  if (!call.maySee(name)) call.requireRole("read", name);
  const catalog = await Catalog.find(call.edge);
  const table = catalog && (await currentTable(catalog, name));
  if (table === undefined) throw noSuchTable(name);
  return shown(call, table);
}

async function listTables(input: Input, call: RequestCall): Promise<object> {
  const { ExclusiveStartTableName, Limit = requests.LISTED_MAX } = validate(requests.LIST_TABLES, input);
  const TableNames: string[] = [];
  for await (const table of (await Catalog.find(call.edge))?.all(ExclusiveStartTableName) ?? []) {
    if (!call.maySee(table.name) || phaseOf(localState(call.edge), table) === "dropped") continue;
    if (TableNames.length === Limit) return { TableNames, LastEvaluatedTableName: TableNames.at(-1) };
    TableNames.push(table.name);
  }
  return { TableNames };
}

function isNotFound(error: unknown): boolean {
  return error instanceof DynamoError && error.type === "ResourceNotFoundException";
}

/** Uses the table of an ARN. Like DynamoDB, it denies access to an unknown table of another account. */
function byArn(arn: string, use: (name: string) => Promise<Definition>): Promise<Definition> {
  if (!isArn(arn)) throw invalid(`Invalid TableArn: Invalid ResourceArn provided as input ${excerpt(arn)}`);
  return use(nameIn(arn)).catch((error: unknown) => {
    if (!isNotFound(error) || arn.includes(`:${ACCOUNT}:`)) throw error;
    throw new DynamoError("AccessDeniedException", `${arn} is no table of this cluster, whose account is ${ACCOUNT}`);
  });
}

async function continuousBackups(call: RequestCall, name: string, use: typeof visibleTable): Promise<object> {
  const table = await use(call, name).catch((error: unknown) => {
    throw isNotFound(error) ? new DynamoError("TableNotFoundException", `Table not found: ${name}`) : error;
  });
  return { ContinuousBackupsDescription: continuousBackupsOf(table, call.edge.wallMs()) };
}

async function conditionOf(built: BuiltIndexes, { edge }: RequestCall, table: Definition): Promise<Condition> {
  const unbuilt = await built.unbuiltOf(edge, table);
  // A local index has no status of its own.
  const isCreating = table.indexes.some(({ storedName, isGlobal }) => !isGlobal && unbuilt.includes(storedName));
  return { status: isCreating ? "CREATING" : "ACTIVE", unbuilt };
}

/** Gives new indexes a moment to be built. That spares the SDKs' waiters their pause of 20 seconds. */
async function describedSoon(built: BuiltIndexes, call: RequestCall, table: Definition): Promise<object> {
  const untilMs = performance.now() + BUILD_WAIT_MS;
  for (let pauseMs = 5; ; pauseMs *= 2) {
    const condition = await conditionOf(built, call, table);
    if (condition.unbuilt.length === 0 || performance.now() + pauseMs > untilMs) return descriptionOf(table, condition);
    await sleep(pauseMs);
  }
}
