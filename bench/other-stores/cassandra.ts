/**
 * Apache Cassandra 5, fetched by Maven: three nodes, with the settings that its cassandra_latest.yaml has for new clusters
 * and the flags of its own start script.
 */
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { freemem } from "node:os";
import { join } from "node:path";
import { stringify } from "yaml";
import { freePorts } from "../../src/testing/processes.js";
import { type Keep, temporaryFolder } from "../shared/closing.js";
import { ProgramFolder, versionOf } from "../shared/programs.js";
import { fetched, fetchedPackage } from "./fetched.js";
import { Missing, NODES, type Store } from "./store.js";

const VERSION = "5.0.9";
const DRIVER = { name: "cassandra-driver", version: "4.10.0" } as const;
/** Cassandra 5 does not run on a Java after 17, so the default one may not do. */
const JAVA = process.env.JAVA_HOME ? join(process.env.JAVA_HOME, "bin", "java") : "java";
const HEAP = "1G";
/** Each node takes its whole heap at once, and half as much beside it. */
const FREE_GIB_MIN = 6;

/** Nodes find each other by address and one common port, so each has a loopback address of its own, as only Linux has. */
const HOSTS = Array.from({ length: NODES }, (_, index) => `127.0.0.${index + 1}`);

export async function startCassandra(keep: Keep, say: (text: string) => void): Promise<Store> {
  const missing = reasonAgainst();
  if (missing !== undefined) throw new Missing(missing);
  const library = await fetchedPackage(DRIVER.name, DRIVER.version, say);
  const jars = await fetchedJars(say);
  const folder = keep(new ProgramFolder(temporaryFolder().path));
  const [storagePort, clientPort] = (await freePorts(2)) as [number, number];
  const pids: (number | undefined)[] = [];
  for (const host of HOSTS) {
    const home = join(folder.path, host);
    mkdirSync(home);
    writeFileSync(join(home, "cassandra.yaml"), stringify(settingsOf(host, home, storagePort, clientPort)));
    writeFileSync(join(home, "logback.xml"), LOGBACK);
    const node = folder.run(JAVA, argvOf(jars, home));
    pids.push(node.pid);
    await node.says(/Startup complete/);
  }
  return {
    about: `Cassandra ${VERSION}: one, or two of three replicas. It syncs its log to disk every 10 s.`,
    // On two cores its rate can stay level for minutes, and then treble.
    warmUpMs: 300_000,
    hasSlowSpells: true,
    pids,
    folders: HOSTS.map((host) => join(folder.path, host, "data")),
    access: { client: DRIVER.name, folder: library, addresses: HOSTS.map((host) => `${host}:${clientPort}`) },
  };
}

function reasonAgainst(): string | undefined {
  if (process.platform !== "linux") return "the bench starts it on Linux only";
  if (versionOf(JAVA, "-version", /version "(17)\b/) === undefined) return "it needs Java 17: name that in JAVA_HOME";
  if (versionOf("mvn", "--version", /Apache Maven (\S+)/) === undefined)
    return "Maven, which fetches it, is not installed";
  return freemem() < FREE_GIB_MIN * 2 ** 30 ? `it needs ${FREE_GIB_MIN} GiB of free memory` : undefined;
}

function fetchedJars(say: (text: string) => void): Promise<string> {
  return fetched(`cassandra-${VERSION}`, say, "mvn", (folder) => {
    const pom = join(folder, "pom.xml");
    writeFileSync(pom, POM);
    const options = ["-DincludeScope=runtime", `-DoutputDirectory=${folder}`];
    return ["-B", "-f", pom, "dependency:copy-dependencies", ...options];
  });
}

const POM = `<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>murmurdb</groupId>
  <artifactId>bench</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.cassandra</groupId>
      <artifactId>cassandra-all</artifactId>
      <version>${VERSION}</version>
    </dependency>
  </dependencies>
</project>
`;

const LOGBACK = `<configuration>
  <appender name="OUT" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%level %msg%n</pattern></encoder></appender>
  <root level="INFO"><appender-ref ref="OUT"/></root>
</configuration>
`;

function settingsOf(host: string, home: string, storagePort: number, clientPort: number): object {
  const seeds = { class_name: "org.apache.cassandra.locator.SimpleSeedProvider", parameters: [{ seeds: HOSTS[0] }] };
  return {
    cluster_name: "bench",
    num_tokens: 16,
    partitioner: "org.apache.cassandra.dht.Murmur3Partitioner",
    endpoint_snitch: "SimpleSnitch",
    seed_provider: [seeds],
    listen_address: host,
    rpc_address: host,
    storage_port: storagePort,
    native_transport_port: clientPort,
    auto_bootstrap: false,
    commitlog_sync: "periodic",
    commitlog_sync_period: "10000ms",
    storage_compatibility_mode: "NONE",
    memtable_allocation_type: "offheap_objects",
    memtable: { configurations: { trie: { class_name: "TrieMemtable" }, default: { inherits: "trie" } } },
    sstable: { selected_format: "bti" },
    data_file_directories: [join(home, "data")],
    commitlog_directory: join(home, "commitlog"),
    saved_caches_directory: join(home, "caches"),
    hints_directory: join(home, "hints"),
    cdc_raw_directory: join(home, "cdc"),
  };
}

/** The flags of jvm-server.options and jvm17-server.options. They also have `-ea`, which would cost time. */
function argvOf(jars: string, home: string): string[] {
  const agent = readdirSync(jars).find((file) => file.startsWith("jamm-"));
  const properties = {
    "java.net.preferIPv4Stack": true,
    "io.netty.tryReflectionSetAccessible": true,
    "jdk.attach.allowAttachSelf": true,
    // It unpacks libraries there, which would stay when it is killed.
    "java.io.tmpdir": home,
    "jna.tmpdir": home,
    "cassandra.config": `file://${home}/cassandra.yaml`,
    "logback.configurationFile": join(home, "logback.xml"),
    "cassandra.storagedir": home,
    "cassandra-foreground": "yes",
    // Only for the start: there is nobody else to wait for.
    "cassandra.ring_delay_ms": 2_000,
    "cassandra.skip_wait_for_gossip_to_settle": 0,
  };
  return [
    ...[`-Xms${HEAP}`, `-Xmx${HEAP}`, "-Xss256k", "-XX:+UseG1GC", "-XX:+ParallelRefProcEnabled"],
    ...["-XX:MaxTenuringThreshold=1", "-XX:G1HeapRegionSize=16m", "-XX:MaxGCPauseMillis=300"],
    ...["-XX:InitiatingHeapOccupancyPercent=70", "-XX:+PerfDisableSharedMem", `-javaagent:${join(jars, agent ?? "")}`],
    ...EXPORTED.map((name) => `--add-exports=${name}=ALL-UNNAMED`),
    ...OPENED.map((name) => `--add-opens=${name}=ALL-UNNAMED`),
    ...Object.entries(properties).map(([name, value]) => `-D${name}=${value}`),
    ...["-cp", join(jars, "*"), "org.apache.cassandra.service.CassandraDaemon"],
  ];
}

const EXPORTED = [
  ...["jdk.internal.misc", "jdk.internal.ref", "jdk.internal.util", "sun.nio.ch", "java.lang.ref"].map(inBase),
  "java.management.rmi/com.sun.jmx.remote.internal.rmi",
  ...["java.rmi/sun.rmi.registry", "java.rmi/sun.rmi.server", "java.sql/java.sql", "jdk.unsupported/sun.misc"],
];
const OPENED = [
  ...["java.io", "java.nio", "java.util", "java.util.concurrent", "java.util.concurrent.atomic", "java.lang"].map(
    inBase,
  ),
  ...["java.lang.module", "java.lang.reflect", "java.math", "sun.nio.ch", "jdk.internal.loader"].map(inBase),
  ...["jdk.internal.ref", "jdk.internal.reflect", "jdk.internal.math", "jdk.internal.module"].map(inBase),
  ...["java.base/jdk.internal.util.jar", "jdk.management/com.sun.management.internal"],
];

function inBase(name: string): string {
  return `java.base/${name}`;
}
