// The load of an open page without its browser, which users run on another machine than the nodes. The requests are written to plain
// sockets: the HTTP client of Node.js would take more processor time from the writers than the nodes need for the answers.

import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import { gunzipSync } from 'node:zlib'

/** @typedef {{ ms: number, requests: { at: number, method: string, path: string }[] }} Recording */

/** @type {(page: import('playwright-core').Page, ms: number) => Promise<Recording>} */
export async function record(page, ms) {
  const start = performance.now()
  /** @type {Recording['requests']} */
  const requests = []
  page.on('request', (sent) => {
    const { pathname, search } = new URL(sent.url())
    requests.push({ at: performance.now() - start, method: sent.method(), path: pathname + search })
  })
  await setTimeout(ms)
  return { ms, requests: [...requests] }
}

/** @type {(chunks: string) => string} */
function unchunked(chunks) {
  const [start, length] = [chunks.indexOf('\r\n') + 2, parseInt(chunks, 16)]
  return length ? chunks.slice(start, start + length) + unchunked(chunks.slice(start + length + 2)) : ''
}

/**
 * Sends one request on an idle connection, and resolves when its answer is complete.
 *
 * @type {(socket: import('node:net').Socket, method: string, path: string) => Promise<{ head: string, body: string }>}
 */
function exchange(socket, method, path) {
  socket.write(`${method} ${path} HTTP/1.1\r\nHost: localhost\r\nAccept-Encoding: gzip\r\n\r\n`)
  let received = ''
  return new Promise((resolve, reject) => {
    const fail = () => reject(new Error(`the node closed the connection before it answered ${method} ${path}`))
    if (socket.destroyed) fail()
    socket.removeAllListeners('close').on('close', fail)
    socket.removeAllListeners('data').on('data', (text) => {
      received += text
      const end = received.indexOf('\r\n\r\n')
      const [head, body] = [received.slice(0, end), received.slice(end + 4)]
      const length = method === 'HEAD' ? '0' : /^content-length: (\d+)/m.exec(head)?.[1]
      if (end > 0 && (length ? body.length === Number(length) : body.endsWith('\r\n0\r\n\r\n'))) resolve({ head, body })
    })
  })
}

/**
 * Sends the requests of `durationMs`, at the pace of the page. It begins anywhere in the recording, and wraps around.
 *
 * @type {(recording: Recording, url: string, durationMs: number) => Promise<void>}
 */
export async function replay({ ms, requests }, url, durationMs) {
  const { hostname, port } = new URL(url)
  /** @type {import('node:net').Socket[]} */
  const idle = []
  /** @type {Map<string, string>} the position of each feed */
  const positions = new Map()
  const offset = Math.random() * ms
  const answers = requests.map(async ({ at, method, path }) => {
    if ((at + offset) % ms >= durationMs) return
    await setTimeout((at + offset) % ms)
    const feed = path.replace(/&since=[^&]*/, '')
    const socket = idle.pop() ?? connect(Number(port), hostname).setEncoding('latin1')
    const { head, body } = await exchange(socket, method, feed + (positions.get(feed) ?? ''))
    idle.push(socket)
    assert.ok(head.startsWith('HTTP/1.1 200'), `${path}: ${head}`)
    if (!path.startsWith('/v1/changes')) return
    const unzip = () => String(gunzipSync(new Uint8Array(Buffer.from(unchunked(body), 'latin1'))))
    const json = head.includes('content-encoding: gzip') ? unzip() : body
    positions.set(feed, `&since=${encodeURIComponent(JSON.parse(json).next)}`)
  })
  await Promise.all(answers)
  for (const socket of idle) socket.destroy()
}
