/** Programs for DynamoDB against three real nodes: AWS's document client, ElectroDB, and `murmur import --table`. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { gzipSync } from "node:zlib";
import {
  CreateTableCommand,
  DescribeTableCommand,
  DynamoDBClient,
  type KeySchemaElement,
  type TransactionCanceledException,
} from "@aws-sdk/client-dynamodb";
import { DynamoDBDocument, NumberValue, paginateQuery, paginateScan } from "@aws-sdk/lib-dynamodb";
import { Entity, Service } from "electrodb";
import { pick, SeededRandom } from "../../../src/util/seeded-random.js";
import { murmur, type Ran, temporaryFolder } from "../../cli/harness.js";
import { Deadline, eventually } from "../../eventually.js";
import { DETECTS_FAILURES_SLOWLY } from "../../patience.js";
import { startCluster } from "../../patient-cluster.js";
import { SEED } from "../../seed.js";

process.env.AWS_EC2_METADATA_DISABLED = "true";

const cluster = await startCluster({ nodes: 3, partitions: 16 }, DETECTS_FAILURES_SLOWLY);
const clients = cluster.urls.map((endpoint) =>
  DynamoDBDocument.from(
    new DynamoDBClient({ endpoint, region: "local", credentials: { accessKeyId: "test", secretAccessKey: "test" } }),
  ),
);
const db = clients[0] as DynamoDBDocument;
after(async () => {
  for (const client of clients) client.destroy();
  await cluster.stop();
});

async function createTable(TableName: string): Promise<void> {
  const keyOf = (partition: string, sort: string): KeySchemaElement[] => [
    { AttributeName: partition, KeyType: "HASH" },
    { AttributeName: sort, KeyType: "RANGE" },
  ];
  await db.send(
    new CreateTableCommand({
      TableName,
      BillingMode: "PAY_PER_REQUEST",
      AttributeDefinitions: ["pk", "sk", "gpk", "gsk"].map((AttributeName) => ({ AttributeName, AttributeType: "S" })),
      KeySchema: keyOf("pk", "sk"),
      GlobalSecondaryIndexes: [
        { IndexName: "second", KeySchema: keyOf("gpk", "gsk"), Projection: { ProjectionType: "ALL" } },
      ],
    }),
  );
  await eventually(() => db.scan({ TableName, IndexName: "second" }).then(Boolean, () => false));
}

async function itemsOf(TableName: string): Promise<Record<string, unknown>[]> {
  const items: Record<string, unknown>[] = [];
  for await (const page of paginateScan({ client: db, pageSize: 20 }, { TableName, ConsistentRead: true }))
    items.push(...(page.Items ?? []));
  return items.sort((a, b) => `${a.pk} ${a.sk}`.localeCompare(`${b.pk} ${b.sk}`));
}

const TableName = "App";
await Promise.all([TableName, "Copy"].map(createTable));

test("the document client keeps all types, counts through all nodes, and pages", async () => {
  const Key = { pk: "types", sk: 'é,"\n' };
  const Item = {
    ...Key,
    big: 10n ** 37n + 1n,
    bytes: Uint8Array.of(0, 255),
    tags: new Set(["a"]),
    doc: { list: [null, true, ""] },
  };
  const creation = { TableName, Item, ConditionExpression: "attribute_not_exists(pk)" };
  await db.put(creation);
  await assert.rejects(db.put(creation), { name: "ConditionalCheckFailedException" });
  const increment = {
    TableName,
    Key,
    UpdateExpression: "ADD big :one",
    ExpressionAttributeValues: { ":one": NumberValue.from("1.0") },
  };
  await Promise.all([...clients, ...clients].map((client) => client.update(increment)));
  assert.deepEqual((await db.get({ TableName, Key })).Item, { ...Item, big: Item.big + 6n });

  await db.batchWrite({
    RequestItems: { [TableName]: [..."abcde"].map((sk) => ({ PutRequest: { Item: { pk: "pages", sk } } })) },
  });
  const query = {
    TableName,
    KeyConditionExpression: "pk = :pk",
    ExpressionAttributeValues: { ":pk": "pages" },
    ScanIndexForward: false,
  };
  const pages: unknown[] = [];
  for await (const { Items } of paginateQuery({ client: db, pageSize: 2 }, query))
    pages.push(Items?.map(({ sk }) => sk).join(""));
  assert.deepEqual(pages, ["ed", "cb", "a"]);
});

test("ElectroDB creates, patches, queries an index and a collection, and runs transactions", async () => {
  const tasks = new Entity(
    {
      model: { service: "work", entity: "task", version: "1" },
      attributes: {
        id: { type: "string" },
        team: { type: "string" },
        due: { type: "string" },
        points: { type: "number", default: 0 },
        notes: { type: "list", items: { type: "string" } },
      },
      indexes: {
        byId: { pk: { field: "pk", composite: ["id"] }, sk: { field: "sk", composite: [] } },
        byTeam: {
          index: "second",
          collection: "board",
          pk: { field: "gpk", composite: ["team"] },
          sk: { field: "gsk", composite: ["due"] },
        },
      },
    },
    { client: db, table: TableName },
  );
  const service = new Service({ tasks });
  const task = (id: string) => ({ id, team: "web", due: `2030-0${id}` });
  await tasks.put(["1", "2", "3"].map(task)).go();
  await assert.rejects(tasks.create(task("1")).go(), /conditional request failed/);
  const patched = await tasks
    .patch({ id: "2" })
    .add({ points: 3 })
    .append({ notes: ["late"] })
    .go({ response: "all_new" });
  assert.deepEqual(patched.data, { ...task("2"), points: 3, notes: ["late"] });
  const open = await tasks.query
    .byTeam({ team: "web" })
    .gte({ due: "2030-02" })
    .where(({ points }, { eq }) => eq(points, 0))
    .go({ pages: "all" });
  assert.deepEqual(
    open.data.map(({ id }) => id),
    ["3"],
  );
  const replace = (id: string) =>
    service.transaction.write((all) => [all.tasks.remove({ id }).commit(), all.tasks.create(task("4")).commit()]).go();
  assert.equal((await replace("1")).canceled, false);
  assert.deepEqual(
    (await replace("2")).data.map(({ code }) => code),
    ["None", "ConditionalCheckFailed"],
  );
  const board = await service.collections.board({ team: "web" }).go();
  assert.deepEqual(
    board.data.tasks.map(({ id }) => id),
    ["2", "3", "4"],
  );
});

function importing(path: string, input = "", ...words: string[]): Promise<Ran> {
  return murmur(["import", path, "--table", "Copy", "--config", cluster.file, ...words], input);
}

test("murmur import --table reads what murmur export has written", async () => {
  for (const format of ["ndjson", "csv"]) {
    await db.put({ TableName, Item: { pk: "format", sk: format } });
    const exported = await murmur(["export", TableName, "--format", format, "--config", cluster.file]);
    assert.equal(exported.code, 0, exported.stderr);
    const imported = await importing("-", exported.stdout);
    assert.equal(imported.code, 0, imported.stderr);
    assert.deepEqual(await itemsOf("Copy"), await itemsOf(TableName));
  }
});

test("murmur import --table reads DynamoDB's export, and names what it cannot store", async () => {
  const root = temporaryFolder();
  const folder = join(root, "AWSDynamoDB", "0123-abcd");
  const line = (sk: number, more = {}) => JSON.stringify({ Item: { pk: { S: "s3" }, sk: { S: `${sk}` }, ...more } });
  const files = {
    "a.json.gz": Array.from({ length: 30 }, (_, sk) => line(sk)),
    "b.json.gz": [],
    "c.json.gz": [line(30, { gpk: { N: "1" } }), "{", line(0, { isLater: { BOOL: true } })],
  };
  mkdirSync(join(folder, "data"), { recursive: true });
  for (const [name, lines] of Object.entries(files)) {
    writeFileSync(join(folder, "data", name), gzipSync(lines.join("\n")));
    writeFileSync(join(folder, "manifest-files.json"), `{"dataFileS3Key":"x/data/${name}"}\n`, { flag: "a" });
  }
  const ran = await importing(root, "", "--rejected", join(root, "bad"));
  assert.match(ran.stdout, /^31 items, 2 failed/, ran.stderr);
  assert.equal(ran.code, 1);
  assert.match(ran.stderr, /c\.json\.gz:1: .*Type mismatch/);
  assert.equal(readFileSync(join(root, "bad"), "utf8").trim().split("\n").length, 2);
  const stored = (await itemsOf("Copy")).filter(({ pk }) => pk === "s3");
  assert.deepEqual([stored.length, stored[0]?.isLater], [30, true]);

  const assertRefused = ({ code, stderr }: Ran, reason: RegExp) => assert.ok(code === 2 && reason.test(stderr), stderr);
  rmSync(join(folder, "data", "b.json.gz"));
  assertRefused(await importing(folder), /b\.json\.gz is missing/);
  writeFileSync(join(folder, "manifest-summary.json"), '{"exportType":"INCREMENTAL_EXPORT"}');
  assertRefused(await importing(folder), /incremental/);
  assertRefused(await importing("-", '{"Metadata":{},"Keys":{}}'), /incremental/);
  assertRefused(await importing("-", "$ion_1_0 {Item:{}}"), /Amazon Ion/);
  assertRefused(await importing("-", "", "--table", "Absent"), /no table Absent/);
  assertRefused(await importing("-", "", "--resume"), /cannot be used with/);
  assertRefused(await murmur(["import", "-"]), /--bucket.*--table/);
  assert.match((await importing("-", "{}\n".repeat(200))).stderr, /the first 100 items have all failed/);
});

test("transfers through three nodes count once each, and keep their sum, while a node is killed", async () => {
  const random = new SeededRandom(SEED);
  const accounts = [..."abcdef"].map((name) => ({ Key: { pk: `account-${name}`, sk: "-" }, balance: 20 }));
  for (const { Key, balance } of accounts) await db.put({ TableName, Item: { ...Key, balance } });
  const balances = async (): Promise<number[]> => {
    const TransactItems = accounts.map(({ Key }) => ({ Get: { TableName, Key } }));
    const { Responses = [] } = await untilAnswered(0, (client) => client.transactGet({ TransactItems }));
    return Responses.map(({ Item }) => Item?.balance);
  };
  const changeOf = ({ Key }: (typeof accounts)[number], amount: number) => ({
    Update: {
      TableName,
      Key,
      UpdateExpression: "ADD balance :amount",
      ConditionExpression: "balance >= :needed",
      ExpressionAttributeValues: { ":amount": amount, ":needed": -amount },
    },
  });
  const transfer = async (node: number, ClientRequestToken: string): Promise<void> => {
    const from = pick(random, accounts);
    const to = pick(
      random,
      accounts.filter((each) => each !== from),
    );
    const amount = pick(random, [1, 5, 15]);
    const TransactItems = [changeOf(from, -amount), changeOf(to, amount)];
    try {
      await untilAnswered(node, (client) => client.transactWrite({ TransactItems, ClientRequestToken }));
      from.balance -= amount;
      to.balance += amount;
    } catch (error) {
      if (!isFailedCondition(error)) throw error;
    }
  };
  await Promise.all(
    clients.map(async (_, node) => {
      for (let round = 0; round < 12; round++) {
        const killing = node === 2 && round === 4 ? balances().then(() => cluster.kill("n3")) : undefined;
        await Promise.all([transfer(node, `transfer-${node}-${round}`), killing]);
        if (round % 4 === node)
          assert.equal(
            (await balances()).reduce((sum, each) => sum + each),
            120,
          );
      }
    }),
  );
  assert.deepEqual(
    await balances(),
    accounts.map(({ balance }) => balance),
  );
  assert.ok(accounts.every(({ balance }) => balance >= 0) && accounts.some(({ balance }) => balance !== 20));
});

test("an index stays ACTIVE while the node that was killed comes back with a new disk", async () => {
  await cluster.wipe("n3");
  let isStarting = true;
  const started = cluster.start("n3").finally(() => {
    isStarting = false;
  });
  const statuses = new Set<string | undefined>();
  for (const deadline = new Deadline(); isStarting; deadline.check()) {
    const { Table } = await (clients[1] as DynamoDBDocument).send(new DescribeTableCommand({ TableName }));
    statuses.add(Table?.GlobalSecondaryIndexes?.[0]?.IndexStatus);
  }
  await started;
  assert.deepEqual([...statuses], ["ACTIVE"]);
});

function isFailedCondition(error: unknown): boolean {
  const { CancellationReasons = [] } = error as TransactionCanceledException;
  return CancellationReasons.some(({ Code }) => Code === "ConditionalCheckFailed");
}

/** Repeats a call at one node after the other, as a program behind a load balancer would. */
async function untilAnswered<T>(first: number, call: (client: DynamoDBDocument) => Promise<T>): Promise<T> {
  let node = first;
  for (const deadline = new Deadline(); ; deadline.check()) {
    try {
      return await call(clients[node++ % clients.length] as DynamoDBDocument);
    } catch (error) {
      if (isFailedCondition(error) || (error as Error).name === "ValidationException") throw error;
    }
  }
}
