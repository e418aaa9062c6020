/**
 * Running nodes of release 0.2.0 and earlier load some files late, so after an install they get ours. build.mjs writes
 * a file at each of those paths, which forwards to today's module. test/cluster/upgrade/install.long.ts tries them.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

const ONE_SQLITE = 'server/earlier-releases/one-sqlite.js'
const CHECKPOINTS = [ONE_SQLITE, 'server/earlier-releases/checkpoint-worker.js']
const REBUILDS = [ONE_SQLITE, 'server/storage/rebuild-worker.js']

/**
 * The paths below dist/src, each with the modules that it forwards to; it has the exports of the last one. A `copyOf`
 * imports the neighbours at the old path, which such a node has loaded already.
 */
const FORWARDERS = {
  'real/storage-worker.js': CHECKPOINTS,
  'real/storage/checkpoint-worker.js': CHECKPOINTS,
  'real/storage-salvage-worker.js': REBUILDS,
  'real/storage/rebuild-worker.js': REBUILDS,
  'real/read-ahead/worker.js': [ONE_SQLITE, 'server/storage/read-ahead/worker.js'],
  'real/merge-thread.js': ['server/merge-function/worker.js'],
  'merge-function/worker.js': ['server/merge-function/worker.js'],
  'cluster-file/new-bucket.js': { copyOf: 'server/cluster-file/new-bucket.js' },
  'cluster-file/cluster-file.js': ['server/cluster-file/cluster-file.js'],
  'testing/warden-process.js': ['testing/cleanup-process.js'],
}

export function writeForwarders(compiled) {
  for (const [path, target] of Object.entries(FORWARDERS)) {
    const top = '../'.repeat(path.split('/').length - 1)
    const lineOf = (module, index) => `${index === target.length - 1 ? 'export * from' : 'import'} "${top}${module}";\n`
    const code = Array.isArray(target) ? target.map(lineOf).join('') : readFileSync(join(compiled, target.copyOf), 'utf8')
    mkdirSync(dirname(join(compiled, path)), { recursive: true })
    writeFileSync(join(compiled, path), `// Running nodes of earlier releases load this path: see build-forwarders.mjs.\n${code}`)
  }
}
