// Requests to a Banyan node.

import { setTimeout as sleep } from 'node:timers/promises'

const [ENDPOINT] = (process.env.BANYAN_ENDPOINT ?? 'http://127.0.0.1:8080').split(',')

/** @typedef {Record<string, any>} Json */

/** @type {(status: number, message: string) => Error} */
export const failure = (status, message) => Object.assign(new Error(message), { status })

/** @type {(method: string, path: string, parameters?: Json, body?: Json) => Promise<Json>} */
export async function call(method, path, parameters = {}, body = undefined) {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined)
  const query = given.map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join('&')
  const request = { method, headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) }
  const response = await fetch(`${ENDPOINT}/v1/${path}?${query}`, request)
  const answer = await response.json()
  if (!response.ok) throw failure(response.status, answer.detail)
  return answer
}

/**
 * The first `limit` items of a list. Pages are small, so that the tests cover cursors too.
 *
 * @type {(path: string, parameters: Json, limit?: number) => Promise<Json[]>}
 */
export async function list(path, parameters, limit = Infinity) {
  /** @type {Json[]} */
  const items = []
  while (items.length < limit) {
    const page = await call('GET', path, { ...parameters, limit: Math.min(7, limit - items.length) })
    items.push(...page.items)
    if (!page.next) break
    parameters = { cursor: page.next }
  }
  return items
}

/**
 * Defines or replaces a view, and waits until this definition answers.
 *
 * @type {(name: string, definition: Json) => Promise<void>}
 */
export async function define(name, definition) {
  const { revision } = await call('PUT', `views/${name}`, {}, definition)
  for (;;) {
    const view = await call('GET', `views/${name}`)
    if (view.revision === revision && view.state !== 'building') return
    await sleep(20)
  }
}
