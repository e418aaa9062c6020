/**
 * An editor that several people type into, on three nodes and two servers of Hocuspocus. Everything is on this machine, and
 * is gone after Ctrl-C.
 *
 *     npm run editor
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { Server } from '@hocuspocus/server'
import { MurmurClient } from 'murmurdb/client'
import { Murmur } from 'murmurdb/hocuspocus'
import { startCluster } from 'murmurdb/testing'
import { bundle } from './bundle.js'

const WELCOME = `Type here, and in the other window.

Each window has its own server, and the servers share only the three nodes above.
Kill one node: nothing changes. Kill two: your text waits until one is back.
`

const files = new Map([
  ['/', { type: 'text/html; charset=utf-8', body: readFileSync(new URL('index.html', import.meta.url)) }],
  ['/page.js', { type: 'text/javascript', body: bundle() }],
])

const cluster = await startCluster({
  buckets: { recent: { type: 'siblings' }, folded: { type: 'row', writes: 'agreed' } },
})

/** This is all that a server of your own needs. */
function createServer() {
  const client = new MurmurClient({ nodes: cluster.urls })
  const murmur = new Murmur({ client, initial: (doc) => doc.getText('text').insert(0, WELCOME) })
  return new Server({ extensions: [murmur], onRequest, onConnect })
}

/** Pages of other sites must neither edit the text nor kill nodes. */
function isOwn({ host, origin = `http://${host}` }) {
  return /^127\.0\.0\.1:\d+$/.test(host) && origin === `http://${host}`
}

async function onConnect({ requestHeaders }) {
  if (!isOwn(Object.fromEntries(requestHeaders))) throw new Error('a page of another origin')
}

/** Serves the page and its buttons. A rejection without an error tells Hocuspocus that the request is answered. */
async function onRequest({ request, response }) {
  const { status = 200, type = 'text/plain', body = '' } = await answer(request).catch((error) => ({ status: 409, body: error.message }))
  response.writeHead(status, { 'Content-Type': type }).end(body)
  return Promise.reject()
}

async function answer({ method, url, headers }) {
  if (!isOwn(headers)) return { status: 403, body: 'open this page at 127.0.0.1' }
  const [, id, command] = /^\/nodes\/(\w+)\/(kill|start)$/.exec(url) ?? []
  if (method === 'POST' && command !== undefined) return cluster[command](id).then(() => ({}))
  if (url !== '/nodes') return files.get(url) ?? { status: 404 }
  return { type: 'application/json', body: JSON.stringify(cluster.nodes.map(({ id, state }) => ({ id, state }))) }
}

console.log('Open these in two windows:')
for (const { httpServer } of [createServer(), createServer()]) {
  await once(httpServer.listen(0, '127.0.0.1'), 'listening')
  console.log(`  http://127.0.0.1:${httpServer.address().port}/`)
}
console.log('Ctrl-C stops all.')
