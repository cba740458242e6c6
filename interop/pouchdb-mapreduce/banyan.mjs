// Requests to a Banyan node.

import { setTimeout as sleep } from 'node:timers/promises'

const [ENDPOINT] = (process.env.BANYAN_ENDPOINT ?? 'http://127.0.0.1:8080').split(',')

/** Small, so that the tests cover cursors too. */
const PAGE_ITEMS = 7

/** @typedef {Record<string, any>} Json */

/** @type {(method: string, path: string, parameters?: Json, body?: Json) => Promise<Json>} */
export async function call(method, path, parameters = {}, body = undefined) {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined)
  const query = given.map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join('&')
  const request = { method, headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) }
  const response = await fetch(`${ENDPOINT}${path}?${query}`, request)
  const answer = await response.json()
  if (!response.ok) throw Object.assign(new Error(answer.detail ?? answer.reason), { status: response.status })
  return answer
}

/** @type {(status: number) => (error: Json) => undefined} */
export const ignore = (status) => (error) => {
  if (error.status !== status) throw error
}

/**
 * All pages of a list, as one.
 *
 * @type {(path: string, parameters?: Json) => Promise<Json>}
 */
export async function list(path, parameters = {}) {
  let page = await call('GET', path, { ...parameters, limit: PAGE_ITEMS })
  const { revision, items } = page
  while (page.next) {
    page = await call('GET', path, { cursor: page.next, limit: PAGE_ITEMS })
    items.push(...page.items)
  }
  return { revision, items }
}

/**
 * Defines or replaces a view, and waits until this definition answers.
 *
 * @type {(name: string, definition: Json) => Promise<void>}
 */
export async function define(name, definition) {
  const { revision } = await call('PUT', `/v1/views/${name}`, {}, definition)
  for (;;) {
    const view = await call('GET', `/v1/views/${name}`)
    if (view.revision === revision && view.state !== 'building') return
    await sleep(20)
  }
}

/** @type {(isObsolete: (name: string) => boolean) => Promise<void>} */
export async function deleteViews(isObsolete) {
  for (const { name } of (await call('GET', '/v1/views')).items) {
    if (isObsolete(name)) await call('DELETE', `/v1/views/${name}`)
  }
}
