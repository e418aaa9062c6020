/**
 * A file of code that is loaded only when it is needed, which may be weeks after the node has started. By then the
 * package may be missing, or be another release that would misunderstand this node.
 */
import { readFileSync } from "node:fs";

const MANIFEST = new URL("../../../../package.json", import.meta.url);

/** Create it while its module is loaded, so that it remembers this release. */
export class LateFile {
  private readonly loadedCode: string | undefined;

  constructor(protected readonly url: URL) {
    this.loadedCode = this.installedCode();
  }

  /** Throws unless the code on the disk is still that of the running node. */
  checkRelease(): void {
    const code = this.installedCode();
    if (code === undefined) throw new Error("the files of the package murmurdb cannot be read");
    if (code !== this.loadedCode) throw new Error("another release of murmurdb was installed; restart this node");
  }

  /** The manifest tells releases apart, and the file itself tells apart builds that have the same version. */
  private installedCode(): string | undefined {
    try {
      return readFileSync(MANIFEST, "utf8") + readFileSync(this.url, "utf8");
    } catch {
      return undefined;
    }
  }
}
