// Calls of the HTTP interface. A call that is safe to repeat continues at another node when its node is lost.

import { token } from '../storage.js'
import { checkLink, emit, isProblem, link, on, untilVisible, wait } from './link.js'

/** Time for which a write is repeated; longer than an election, ms. */
const WRITE_PATIENCE_MS = 10_000
const ANSWER_TIMEOUT_MS = 60_000
/** The shortest pause of a poll, however often the page writes; ms. */
const POLL_GAP_MS = 500
const BUSY_PAUSE_MS_MAX = 10_000
/** The reads that take `consistency`. */
const READS_OF_STATE =
  /^\/v1\/(topics|objects|children|changes|history|histories|views|keeps|sync|sinks|sources|sessions|groups|(raised-)?alerts)/
/** The writes that take `Idempotency-Key`. */
const KEYED_WRITES = /^\/v1\/(topics|publish|transactions)/

/** A refusal by a node, or by the page. Its message is for the user. */
export class Problem extends Error {
  /** @param {Partial<Api['Problem']>} body */
  constructor(body) {
    super(body.detail)
    this.body = body
  }
}

/** @type {(error: unknown, ...statuses: number[]) => boolean} */
export const hasStatus = (error, ...statuses) => error instanceof Problem && statuses.includes(error.body.status ?? 0)

/** @type {(detail?: string) => boolean} whether a write was refused because its expiry has passed, by the cluster's clock */
export const isOfExpiry = (detail = '') => detail.includes('expires_at: this Unix time has passed')

/** @type {(error: unknown) => string} */
export const explain = (error) => (error instanceof Error ? error.message : String(error))

/** @type {(path: string, parameters: object) => URL} */
function urlOf(path, parameters) {
  const query = new URLSearchParams()
  for (const [name, value] of Object.entries(parameters)) {
    if (!path.includes(`{${name}}`)) for (const each of [value ?? []].flat()) query.append(name, each)
    else if (/^\.\.?$/.test(value)) throw new Problem({ detail: `Browsers cannot send the name “${value}”. Use banyanctl.` })
    else path = path.replace(`{${name}}`, encodeURIComponent(value))
  }
  // A node reads `+` as the wildcard, not as a space.
  return new URL(`.${path}?${query.toString().replaceAll('+', '%20')}`, link.base)
}

/**
 * Sends one request. Throws a `Problem` if it is refused, and another error if no node has answered.
 *
 * @type {(path: Path, parameters: object, init: RequestInit) => Promise<Response>}
 */
export async function request(path, parameters, init) {
  const headers = new Headers(init.headers)
  const isSignIn = headers.has('Authorization')
  const sentToken = token.value
  if (sentToken && !isSignIn) headers.set('Authorization', `Bearer ${sentToken}`)
  const response = await fetch(urlOf(path, parameters), { ...init, headers, cache: 'no-store' })
  const { status } = response
  const staleness = response.headers.get('Banyan-Staleness')
  if (staleness) link.currentAt = Date.now() - Number(staleness) * 1000
  if (response.ok) return response
  if (status === 401 && !isSignIn && sentToken === token.value) emit('unauthorized')
  if (isProblem(response)) throw new Problem(await response.json())
  const detail = `The node, or a proxy in front of it, answered ${status} ${response.statusText}.`
  throw status >= 502 ? new Error(detail) : new Problem({ status, detail })
}

/**
 * Reads; without a quorum, from the state of one node. Waits while no node answers.
 *
 * @type {<P extends Path>(path: P, query: Query<P, 'get'>, signal?: AbortSignal) => Promise<Answer<P, 'get'>>}
 */
export const get = async (path, query, signal) => JSON.parse(await getText(path, query, signal))

/** @type {<P extends Path>(path: P, query: Query<P, 'get'>, signal?: AbortSignal) => Promise<string>} as `get`, unparsed */
export async function getText(path, query, signal) {
  for (let failures = 0; ;) {
    signal?.throwIfAborted()
    if (link.state === 'lost') {
      await wait(10_000, 'link')
      continue
    }
    const period = link.period.signal
    const isLocal = link.state === 'stale' && READS_OF_STATE.test(path) && !('at_least' in query)
    try {
      const init = { signal: AbortSignal.any([period, signal ?? period, AbortSignal.timeout(ANSWER_TIMEOUT_MS)]) }
      return await (await request(path, isLocal ? { ...query, consistency: 'local' } : query, init)).text()
    } catch (error) {
      if (signal?.aborted || (error instanceof Problem && error.body.type !== '/problems/unavailable')) throw error
      await checkLink()
      if (!period.aborted && ++failures === 3) throw error
    }
  }
}

/**
 * Repeats `read` while the node is too busy for it.
 *
 * @type {<T>(read: () => Promise<T>) => Promise<T>}
 */
export async function whileBusy(read) {
  for (let pause = POLL_GAP_MS; ; pause = Math.min(2 * pause, BUSY_PAUSE_MS_MAX)) {
    try {
      return await read()
    } catch (error) {
      if (!hasStatus(error, 429)) throw error
      await wait(pause)
    }
  }
}

/**
 * Changes something. Throws a `Problem` with the status 504 if the change may have taken effect.
 *
 * @template {Path} P
 * @template {Method} M
 * @param {M} method
 * @param {P} path
 * @param {Query<P, M>} query
 * @param {{ body?: Sent<P, M>, headers?: Record<string, string>, isIdempotent?: boolean }} [options]
 * @returns {Promise<Answer<P, M>>}
 */
export async function send(method, path, query, { body, headers = {}, isIdempotent = false } = {}) {
  const init = { method, headers: new Headers(headers), body: JSON.stringify(body) }
  const hasKey = !isIdempotent && KEYED_WRITES.test(path)
  const isRepeatable = isIdempotent || hasKey
  if (body) init.headers.set('Content-Type', 'application/json')
  if (hasKey) init.headers.set('Idempotency-Key', crypto.getRandomValues(new Uint32Array(4)).join('-'))
  let isUnknown = false
  for (let deadline; ; await wait(250, 'link')) {
    try {
      const signal = AbortSignal.any([AbortSignal.timeout(ANSWER_TIMEOUT_MS), ...(isRepeatable ? [link.period.signal] : [])])
      const answer = await (await request(path, query, { ...init, signal })).json()
      emit('written')
      return answer
    } catch (error) {
      if (error instanceof Problem && !hasStatus(error, 503, 504)) throw error
      isUnknown ||= !hasStatus(error, 503)
      deadline ??= Date.now() + WRITE_PATIENCE_MS
      await checkLink()
      if (Date.now() < deadline && (isRepeatable || !isUnknown)) continue
      throw isUnknown
        ? new Problem({ status: 504, detail: 'The cluster did not confirm the change, but may have made it.' })
        : error
    }
  }
}

/**
 * Returns a function that saves a form with conditional headers. It fails if someone else has created the thing, or has
 * changed `former`. In the second case the user is warned, and the next attempt replaces that change.
 *
 * @type {(former?: { revision: number }) => <T>(save: (headers: Record<string, string>) => Promise<T>) => Promise<T>}
 */
export function guardOf(former) {
  let revision = former?.revision
  return (save) =>
    save(!former ? { 'If-None-Match': '*' } : revision ? { 'If-Match': `"${revision}"` } : {}).catch((error) => {
      if (!hasStatus(error, 412)) throw error
      if (!former) throw new Problem({ field: 'name', detail: 'This name is in use. Choose another.' })
      revision = error.body.current_revision
      const advice = 'Press Escape to look at it; your input is kept. Saving again replaces that change.'
      throw new Problem({ detail: `Not saved: someone else has changed this since you opened the form. ${advice}` })
    })
}

/**
 * Reads the whole record, with its payload byte for byte; `null` if the topic holds no value.
 *
 * @type {(topic: string, signal?: AbortSignal) => Promise<Api['Record'] | null>}
 */
export async function getRecord(topic, signal) {
  try {
    const record = /** @type {unknown} */ (await get('/v1/topics', { topic, view: 'record', qos: true, json: false }, signal))
    return /** @type {Api['Record']} */ (record)
  } catch (error) {
    if (hasStatus(error, 404)) return null
    throw error
  }
}

/**
 * Runs `task` while the tab is visible, `ms` after the end of each run, and sooner after a write. It ends when a right is
 * missing, since every further request would be logged as a refusal.
 *
 * @type {(signal: AbortSignal, ms: number, task: () => Promise<unknown>, report: (error?: unknown) => void) => Promise<void>}
 */
export async function poll(signal, ms, task, report) {
  /** @type {boolean} */
  let isOutdated
  on('written', () => (isOutdated = true), signal)
  while (!signal.aborted) {
    isOutdated = false
    try {
      await task()
      report()
    } catch (error) {
      if (signal.aborted) return
      report(error)
      if (hasStatus(error, 401, 403)) return
    }
    await Promise.all([wait(POLL_GAP_MS), isOutdated || wait(ms, 'written', 'link')])
    await untilVisible()
  }
}
