// The health check of the image: exit code 0 if the node of this container answers, over HTTPS or plain HTTP.
import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { isIP } from 'node:net'
import { parse } from 'yaml'

const { MURMUR_CONFIG, MURMUR_HTTP_HOST, MURMUR_HTTP_PORT = 8101 } = process.env

// A node whose `bind` or `host` is an address listens on that address alone.
function addresses() {
  try {
    const { nodes } = parse(readFileSync(MURMUR_CONFIG, 'utf8'), { merge: true })
    return nodes.map(({ bind, host }) => bind ?? host).filter(isIP)
  } catch {
    return []
  }
}

function isLive(protocol, host) {
  return new Promise((resolve, reject) => {
    // As the probes of Kubernetes: it is this machine, and the answer has no secrets.
    const options = { host, port: MURMUR_HTTP_PORT, path: '/health/live', timeout: 4000, rejectUnauthorized: false }
    // Only an address of this machine can be the local one. So the nodes of other machines are never asked.
    const localAddress = isIP(host) ? host : undefined
    const onResponse = ({ statusCode }) => (statusCode === 200 ? resolve() : reject())
    // The global agent would ask the proxy that the container's variables name.
    const request = protocol.get({ ...options, localAddress, agent: false }, onResponse)
    request.on('timeout', () => request.destroy())
    request.on('error', reject)
  })
}

const hosts = MURMUR_HTTP_HOST ? [MURMUR_HTTP_HOST] : [...new Set(['localhost', ...addresses()])]
const answers = hosts.map((host) => isLive(https, host).catch(() => isLive(http, host)))
process.exit(await Promise.any(answers).then(() => 0, () => 1))
