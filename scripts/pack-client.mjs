/**
 * `npm run pack:client` makes the package murmurdb-client from what build.mjs has compiled: the entry points that lie in
 * client/, and the files that they import. It takes `--pack-destination FOLDER`, as `npm pack` does.
 */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'

const root = dirname(import.meta.dirname)
const server = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

const DEPENDENCIES = ['murmurhash3js']
/** The compiler writes each import on one line, and the lines of comments begin with `/` or `*`. */
const IMPORT = /^(?:import|export) (?:.* from )?"([^"]+)";$|(?<!^\s*[/*].*)\b(?:import|require)\("([^"]+)"\)/gm

const README = `# murmurdb-client

The client of MurmurDB, without the server and without native code. It works from ES modules and from CommonJS.

\`\`\`js
import { MurmurClient } from 'murmurdb-client'

const db = new MurmurClient({ nodes: ['http://127.0.0.1:8101'] })
await db.bucket('users').put('ada', { name: 'Ada' })
console.log((await db.bucket('users').get('ada')).value)
await db.close()
\`\`\`

The manual is in the folder \`docs\` of the package \`murmurdb\`: begin with \`client.md\`. Where it imports \`murmurdb/client\`, write \`murmurdb-client\`.
`

process.exitCode = pack()

function pack() {
  const { values } = parseArgs({ options: { 'pack-destination': { type: 'string' } } })
  const destination = resolve(values['pack-destination'] ?? process.env.npm_config_pack_destination ?? '.')
  const { './client': main, ...others } = pick(server.exports, (_, entry) => entry.default.startsWith('./dist/src/client/'))
  const exports = { '.': main, ...others }
  const { files, packages } = importedBy(pathsIn(exports))
  using temporary = mkdtempDisposableSync(join(tmpdir(), 'murmurdb-client-'))
  const folder = temporary.path
  for (const file of [...files, 'dist/cjs/package.json', 'LICENSE']) cpSync(join(root, file), join(folder, file))
  writeFileSync(join(folder, 'README.md'), README)
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(manifestOf(exports, packages), null, 2)}\n`)
  const words = ['pack', '--loglevel=warn', '--pack-destination', destination]
  const npm = process.env.npm_execpath
  const [command, ...argv] = npm?.endsWith('js') ? [process.execPath, npm, ...words] : ['npm', ...words]
  return spawnSync(command, argv, { cwd: folder, stdio: 'inherit' }).status ?? 1
}

function manifestOf(exports, packages) {
  const unwanted = [...packages].filter((name) => !DEPENDENCIES.includes(name) && !(name in server.peerDependencies))
  if (unwanted.length > 0) throw new Error(`the client must not import ${unwanted.join(', ')}`)
  return {
    name: 'murmurdb-client',
    description: 'The client of MurmurDB, a leaderless, replicated datastore for Node.js.',
    ...pick(server, (field) => ['version', 'license', 'type', 'engines', 'keywords'].includes(field)),
    exports,
    // These three are for tools that do not read `exports`.
    main: exports['.'].require.default,
    types: exports['.'].require.types,
    typesVersions: { '*': pick(server.typesVersions['*'], (name) => `./${name}` in exports) },
    dependencies: pick(server.dependencies, (name) => packages.has(name)),
    peerDependencies: pick(server.peerDependencies, (name) => packages.has(name)),
    peerDependenciesMeta: pick(server.peerDependenciesMeta, (name) => packages.has(name)),
  }
}

/** All files and packages that these files import, directly or not. A declaration imports declarations. */
function importedBy(entries) {
  const files = new Set(entries)
  const packages = new Set()
  for (const file of files) {
    for (const [, imported, name = imported] of readFileSync(join(root, file), 'utf8').matchAll(IMPORT)) {
      if (name.startsWith('.')) files.add(join(dirname(file), file.endsWith('ts') ? name.replace(/\.(c?)js$/, '.d.$1ts') : name))
      else if (!name.startsWith('node:')) packages.add(name.match(/^(@[^/]+\/)?[^/]+/)[0])
    }
  }
  return { files, packages }
}

function pathsIn(entry) {
  return typeof entry === 'string' ? [join(entry)] : Object.values(entry).flatMap(pathsIn)
}

function pick(object, isWanted) {
  return Object.fromEntries(Object.entries(object).filter(([name, value]) => isWanted(name, value)))
}
