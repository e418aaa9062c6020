/**
 * A small Express application that goes on while one node of three is down: logins, profiles, posts and likes.
 *
 *     node examples/web-app.js 3000 http://127.0.0.1:8101 http://127.0.0.1:8102 http://127.0.0.1:8103
 *     curl -b jar -c jar localhost:3000/login --json '{"user":"ada"}'
 *     curl -b jar -c jar localhost:3000/posts --json '{"text":"Hello"}'
 *     curl -b jar -c jar localhost:3000/users/ada/posts
 *
 * Anybody may sign in under any name: a real application checks a password, and sets its cookies as `secure`.
 * If the cluster needs a token, it is taken from MURMUR_TOKEN.
 */
import { createHash, randomUUID } from 'node:crypto'
import express from 'express'
import helmet from 'helmet'
import { MurmurClient, MurmurError } from 'murmurdb/client'

const LOGIN_MS = 30 * 60_000
const NAME = /^[\w-]{1,64}$/
const COOKIE = { httpOnly: true, sameSite: 'lax' }

const [port = 3000, ...urls] = process.argv.slice(2)
const nodes = urls.length > 0 ? urls : ['http://127.0.0.1:8101']
const db = new MurmurClient({ nodes, token: process.env.MURMUR_TOKEN, timeoutMs: 20_000 })
await db.ready()
await db.createBucket('app-logins', { writes: 'agreed', ttl: LOGIN_MS })
await db.createBucket('app-profiles')
await db.createBucket('app-posts', { type: 'row' })
await db.createBucket('app-fans', { type: 'set' })
const logins = db.bucket('app-logins')

/** A login says who the visitor is. It is read outside the session, so that a sign-out counts everywhere at once. */
async function requireLogin(request, response, next) {
  const id = /(?:^|; )login=([\w-]{36})/.exec(request.headers.cookie ?? '')?.[1]
  const login = id && (await logins.get(id))
  if (!login?.found) return response.sendStatus(401)

  // Unlike a put, this cannot bring back a login that another request has just deleted.
  if (login.expiresAt - Date.now() < LOGIN_MS / 2)
    await logins.compareAndSet(id, login.value, { version: login.version })
  request.login = { id, user: login.value.user }
  next()
}

/** A session lets the visitor see their own writes: see docs/sessions.md. */
function openSession(request, response, next) {
  const tokens = request.headers.cookie?.match(/(?<=(?:^|; )murmur-[\w-]+=)[^;]*/g)
  request.db = db.session(tokens, { remember: 'writes' })
  const { writeHead } = response
  response.writeHead = (...head) => {
    const cookie = request.db.cookie()
    if (cookie) response.cookie(cookie.name, cookie.value, { ...COOKIE, maxAge: cookie.maxAgeMs })
    return writeHead.apply(response, head)
  }
  next()
}

const app = express().use(helmet(), express.json())
app.param(['user', 'post'], (_request, response, next, name) => (NAME.test(name) ? next() : response.sendStatus(404)))

app.get('/health', async (_request, response) => {
  await db.ready({ timeoutMs: 5000 })
  response.sendStatus(204)
})

app.post('/login', async (request, response) => {
  const user = request.body?.user
  if (typeof user !== 'string' || !NAME.test(user))
    return response.status(400).json({ error: 'user takes 1 to 64 letters, digits, _ and -' })
  const id = randomUUID()
  await logins.put(id, { user })
  response.cookie('login', id, COOKIE).sendStatus(204)
})

app.use(requireLogin, openSession)

app.delete('/login', async (request, response) => {
  await logins.delete(request.login.id)
  response.clearCookie('login').sendStatus(204)
})

// With an idempotency key, the client can repeat any write whose node has died, and it counts once.
const ONCE = { idempotencyKey: true }

app.put('/profile', async (request, response) => {
  if (request.body === undefined) return response.status(400).json({ error: 'a profile is JSON' })
  await request.db.bucket('app-profiles').put(request.login.user, request.body, ONCE)
  response.sendStatus(204)
})

app.get('/users/:user', async (request, response) => {
  const { value = {} } = await request.db.bucket('app-profiles').get(request.params.user)
  response.json(value)
})

// A form sends the time at which it was opened as `at`. If it is sent twice, both posts have one id, and are one.
app.post('/posts', async (request, response) => {
  const { text, at = Date.now() } = request.body ?? {}
  if (typeof text !== 'string') return response.status(400).json({ error: 'a post needs a text' })
  if (!Number.isInteger(at) || at < 1e12 || at >= 1e13)
    return response.status(400).json({ error: 'at takes milliseconds since 1970' })
  const id = `${at}-${createHash('sha256').update(`${request.login.user}/${text}`).digest('base64url')}`
  await request.db.bucket('app-posts').put(request.login.user, { text }, { ...ONCE, sort: id })
  response.status(201).json({ id })
})

// The set of a post's fans has each user once. For very many, see the followers in docs/data-modelling.md.
app.post('/posts/:post/likes', async (request, response) => {
  await request.db.bucket('app-fans').addTo(request.params.post, request.login.user, ONCE)
  response.sendStatus(204)
})

app.get('/users/:user/posts', async (request, response) => {
  const { cells } = await request.db.bucket('app-posts').range(request.params.user, { reverse: true, limit: 50 })
  const fans = await request.db.bucket('app-fans').getMany(cells.map(({ sort }) => sort))
  response.json(cells.map(({ sort, value }, index) => ({ id: sort, text: value.text, likes: fans[index].plain.length })))
})

app.use((error, _request, response, next) => {
  if (!(error instanceof MurmurError)) return next(error)
  console.error(error)
  // Express would send error.status, but a node's 401 or 410 is not about the visitor.
  response.sendStatus(error.status < 500 ? 500 : 503)
})

const server = app.listen(Number(port), '127.0.0.1', (error) => {
  if (error) throw error
  console.log(`listening at http://127.0.0.1:${server.address().port}`)
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => server.close(() => db.close({ drain: true })))
