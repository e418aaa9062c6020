/**
 * Declares the commands that write the files of a cluster: `murmur init` and `murmur certs`.
 */
import { type Command, Option } from "commander";
import { usage } from "../exit.js";
import { CONFIG, declare, JSON_OUT, type OnExit } from "../options.js";

export function addSetupCommands(program: Command, onExit: OnExit): void {
  declare(
    program,
    "init",
    "write a cluster.yaml: for this machine, or with everything that a cluster on several hosts needs",
    ["murmur init", "murmur init --hosts a.example,b.example,c.example --cluster shop"],
  )
    .option(
      "--hosts <names>",
      "the hosts of the nodes, by name or IP address; also makes a certificate for each, and the first token",
    )
    .option("--cluster <name>", "with --hosts: the name of the cluster (default: the name of the project)")
    .addOption(
      new Option("--redis <keys>", "exact keys, which are the default, even if the data have merged ones").choices([
        "exact",
      ] as const),
    )
    .addOption(JSON_OUT())
    .action(async (options) => {
      if (options.cluster !== undefined && options.hosts === undefined) throw usage("--cluster needs --hosts");
      if (options.hosts !== undefined) onExit(await (await import("./init-hosts.js")).initHosts(options));
      else onExit(await (await import("./init.js")).init(options));
    });
  declare(
    program,
    "certs",
    "create the missing certificates and tokens of a cluster file, renew old ones, and show when they expire",
    ["murmur certs", "murmur certs --new-ca"],
  )
    .addOption(CONFIG())
    .option("--new-ca", "begin to replace the certificate authority (CA): the old and the new one are trusted")
    .addOption(new Option("--remove-old-ca", "finish replacing the CA: trust only the new one").conflicts("newCa"))
    .addOption(JSON_OUT())
    .action(async (options) => onExit(await (await import("./certs.js")).certs(options)));
}
