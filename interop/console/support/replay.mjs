// The load of an open page without its browser, which users run on another machine than the nodes.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, request } from 'node:http'
import { buffer } from 'node:stream/consumers'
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

/**
 * Sends each request once, at the pace of the page. It begins `offset` ms into the recording, and wraps around.
 *
 * @type {(recording: Recording, url: string, offset: number) => Promise<void>}
 */
export async function replay({ ms, requests }, url, offset) {
  const agent = new Agent({ keepAlive: true, maxSockets: 6 })
  /** @type {Map<string, string>} the position of each feed */
  const positions = new Map()
  const answers = requests.map(async ({ at, method, path }) => {
    await setTimeout((at + ms - offset) % ms)
    const feed = path.replace(/&since=[^&]*/, '')
    const sent = request(url + feed + (positions.get(feed) ?? ''), { agent, method, headers: { 'Accept-Encoding': 'gzip' } })
    const [response] = await once(sent.end(), 'response')
    const body = await buffer(response)
    assert.equal(response.statusCode, 200, path)
    if (!path.startsWith('/v1/changes')) return
    const { next } = JSON.parse(String(response.headers['content-encoding'] ? gunzipSync(new Uint8Array(body)) : body))
    positions.set(feed, `&since=${encodeURIComponent(next)}`)
  })
  await Promise.all(answers)
  agent.destroy()
}
