/**
 * Bundles page.js with CodeMirror. Its packages are installed into a temporary folder, so that MurmurDB need not have them.
 */
import { execSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const dependencies = {
  '@codemirror/view': '^6.45.0',
  '@hocuspocus/provider': '^4.11.0',
  codemirror: '^6.0.2',
  esbuild: '^0.28.2',
  'y-codemirror.next': '^0.3.6',
  'y-protocols': '^1.0.7',
  yjs: '^13.6.33',
}

export function bundle() {
  const folder = mkdtempSync(join(tmpdir(), 'murmur-editor-'))
  try {
    console.log('Fetching CodeMirror with npm …')
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ private: true, dependencies }))
    copyFileSync(new URL('page.js', import.meta.url), join(folder, 'page.js'))
    execSync('npm install --prefix . --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error', { cwd: folder, stdio: 'inherit' })
    const { buildSync } = createRequire(join(folder, 'package.json'))('esbuild')
    return buildSync({ entryPoints: [join(folder, 'page.js')], bundle: true, format: 'esm', write: false }).outputFiles[0].text
  } finally {
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
  }
}
