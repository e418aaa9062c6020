/**
 * Compiles the sources into dist/. npm runs it as `prepare`: after `npm ci`, for `npm pack`, and when a project installs
 * this package from git or from a folder. `npm start` and `npm test` run it too; then only what has changed is compiled.
 * As the script `dependencies`, which follows each change of node_modules, it only corrects the lock file.
 */
import { spawnSync } from 'node:child_process'
import { chmodSync, cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'

const root = dirname(import.meta.dirname)
const command = join(root, 'dist/src/cli/main.js')
const { npm_lifecycle_event: event, npm_execpath: npm, MURMUR_INSTALLS: isWithinInstall } = process.env

function build() {
  // A packed package has its compiled files, and no sources.
  if (!existsSync(join(root, 'tsconfig.json'))) return 0
  if (event === 'prepare' || event === 'dependencies') omitSqliteBuildFromLock()
  if (event === 'dependencies') return 0
  // Any one dependency tells whether they are installed.
  if (event === 'prepare' && folderOf('uplot') === undefined && !isWithinInstall) return install()
  if (event === 'prepare') provideSqlite()
  const typescript = folderOf('typescript')
  if (typescript === undefined) return withoutCompiler()
  if (!existsSync(command)) console.error('murmurdb: compiling the sources; the first time this takes up to a minute')
  const compile = (project) =>
    spawnSync(process.execPath, [join(typescript, 'bin/tsc'), '-p', join(root, project)], { stdio: 'inherit' }).status ?? 1
  // The pages come second: they take the types of the API from what is compiled.
  const status = compile('tsconfig.json') || compile('scripts/tsconfig.web.json')
  if (status !== 0) return status
  cpSync(join(root, 'src/web'), join(root, 'dist/src/web'), { recursive: true, filter: (file) => !file.endsWith('.ts') })
  chmodSync(command, 0o755)
  // Only other projects need the client in CommonJS.
  if (event !== 'prepare' && event !== 'build:cjs') return 0
  const cjsStatus = compile('scripts/tsconfig.cjs.json')
  if (cjsStatus === 0) writeFileSync(join(root, 'dist/cjs/package.json'), JSON.stringify({ type: 'commonjs' }))
  return cjsStatus
}

/** `npm install ../murmurdb` links this folder and installs none of its dependencies. `npm ci` does, and compiles. */
function install() {
  // The options of the outer npm are in the environment, and are meant for the other project.
  const argv = [npm, 'ci', '--include=dev', '--global=false', '--prefix', root]
  const env = { ...process.env, MURMUR_INSTALLS: '1' }
  return spawnSync(process.execPath, argv, { cwd: root, env, stdio: 'inherit' }).status ?? 1
}

/**
 * better-sqlite3 brings its binaries, but `npm ci` would run node-gyp for it, which needs Python and make. `allowScripts`
 * in package.json forbids that. An npm before 11.19 does not know that field. It asks the lock file whether a package has
 * something to build, and forgets our answer when it saves the file.
 */
function omitSqliteBuildFromLock() {
  const file = join(root, 'package-lock.json')
  if (!existsSync(file)) return
  const lock = JSON.parse(readFileSync(file, 'utf8'))
  const entry = lock.packages?.['node_modules/better-sqlite3']
  if (entry === undefined || (!entry.hasInstallScript && entry.gypfile === false)) return
  Object.assign(entry, { hasInstallScript: undefined, gypfile: false })
  writeFileSync(file, `${JSON.stringify(lock, null, 2)}\n`)
}

/** Compiles SQLite on a platform for which better-sqlite3 has no binary. */
function provideSqlite() {
  const folder = folderOf('better-sqlite3')
  // It is tried in a process of its own, because a binary that does not fit may crash it.
  const loads = () => spawnSync(process.execPath, ['-e', "require('better-sqlite3')(':memory:')"], { cwd: root }).status === 0
  if (folder === undefined || loads()) return
  console.error('murmurdb: no binary of SQLite loads here; compiling one, which takes some minutes')
  const argv = [npm, 'run', 'build-release', '--global=false', '--prefix', folder]
  const { status, stderr } = spawnSync(process.execPath, argv, { encoding: 'utf8', maxBuffer: Number.POSITIVE_INFINITY })
  // The client and the command work without SQLite, so the install goes on.
  if (status !== 0) console.error(`${stderr}murmurdb: a node needs SQLite: install python3, make and g++, and run \`npm ci\` again`)
}

/** `npm ci --omit=dev` leaves TypeScript out. What was compiled before goes on working. */
function withoutCompiler() {
  if (existsSync(command)) return 0
  console.error(`murmurdb: not compiled, because TypeScript is missing: run \`npm ci\` in ${root}`)
  return event === 'prepare' ? 0 : 1
}

function folderOf(name) {
  try {
    return dirname(createRequire(import.meta.url).resolve(`${name}/package.json`))
  } catch {
    return undefined
  }
}

process.exitCode = build()
