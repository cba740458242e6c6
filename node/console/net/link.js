// The node that the page sends its requests to, and the search for another when it fails.

/** Time after which other nodes are tried too, ms. */
const PATIENCE_MS = 800
const PROBE_TIMEOUT_MS = 5000

/** The address of the node that has served the page. It has a path behind some proxies. */
export const HOME = new URL('..', location.href).href

export const link = {
  base: HOME,
  /** `stale`: nodes answer, but none is ready. `lost`: none answers. */
  state: /** @type {'ready' | 'stale' | 'lost'} */ ('ready'),
  /** The node's explanation of `stale`. */
  reason: '',
  /** When a node last answered, ms. */
  contactAt: Date.now(),
  /** When the data of the node was last known to be current, ms. */
  currentAt: /** @type {number | undefined} */ (undefined),
  /** Aborts when `base` or `state` changes. */
  period: new AbortController(),
  me: /** @type {Api['Me'] | undefined} */ (undefined),
  /** The MQTT listener of the node, if the user may read the status of the cluster. */
  mqttAddress: '',
}

/**
 * - `link`: a member of `link` has changed.
 * - `written`: the page has changed something in the cluster.
 * - `deleted`: the page has finished a deletion, an undo or a revert.
 * - `unauthorized`: a request got 401.
 * - `account`: the user has signed in or out.
 * - `signed-out`: the page must discard all that it has kept for the user.
 *
 * @typedef {'link' | 'written' | 'deleted' | 'unauthorized' | 'account' | 'signed-out' | 'visibilitychange'} PageEvent
 */

/** @type {(name: PageEvent) => void} */
export const emit = (name) => void document.dispatchEvent(new Event(name))

/** @type {(name: PageEvent, listener: () => void, signal?: AbortSignal) => void} */
export const on = (name, listener, signal) => document.addEventListener(name, listener, { signal })

/**
 * Resolves after `ms`, or at the first of `events`.
 *
 * @type {(ms: number, ...events: PageEvent[]) => Promise<void>}
 */
export async function wait(ms, ...events) {
  const listening = new AbortController()
  await new Promise((resolve) => {
    setTimeout(resolve, ms)
    for (const name of events) on(name, () => resolve(name), listening.signal)
  })
  listening.abort()
}

export async function untilVisible() {
  while (document.hidden) await wait(60_000, 'visibilitychange')
}

/** @type {(rules: string[]) => boolean} */
const permitReading = (rules) => rules.some((rule) => /^allow \S*\b(read|admin)\b/.test(rule))

/**
 * `right` is a right over the cluster, or `read` for the right to read at least some topics.
 *
 * @type {(right: string) => boolean}
 */
export function hasRight(right) {
  const { me } = link
  if (!me) return false
  if (right !== 'read') return me.rights?.includes(right) ?? false
  if (me.mode !== 'enforce' || hasRight('admin')) return true
  return permitReading(me.rules) && (!me.token_rules || permitReading(me.token_rules))
}

/** @type {(response: Response) => boolean} */
export const isProblem = (response) => response.headers.get('Content-Type')?.includes('problem+json') ?? false

/** @typedef {Pick<typeof link, 'base' | 'state' | 'reason'>} Probe */

/** @type {(base: string) => Promise<Probe>} */
async function probe(base) {
  try {
    const response = await fetch(`${base}health/ready`, { cache: 'no-store', signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) })
    const { detail = '' } = await response.json()
    return { base, state: response.ok ? 'ready' : isProblem(response) ? 'stale' : 'lost', reason: detail }
  } catch {
    return { base, state: 'lost', reason: '' }
  }
}

/** Prefers a ready node to a stale one, and the present node to the others. */
async function bestNode() {
  const present = await Promise.race([probe(link.base), wait(PATIENCE_MS)])
  if (present?.state === 'ready') return present
  // The present address is tried once more: a load balancer may now choose another node.
  const bases = new Set([link.base, HOME, ...(link.me?.origins ?? []).map((origin) => `${origin}/`)])
  const probes = [...bases].map(probe)
  try {
    return await Promise.any(probes.map(async (pending) => ((await pending).state === 'ready' ? pending : Promise.reject())))
  } catch {
    const all = await Promise.all(probes)
    return all.find(({ state }) => state === 'stale') ?? all[0]
  }
}

/** @type {Promise<void> | undefined} */
let checking

/** Updates `link`. Concurrent callers share one check. */
export function checkLink() {
  checking ??= bestNode().then((best) => {
    checking = undefined
    const hasChanged = best.base !== link.base || best.state !== link.state
    Object.assign(link, best)
    if (best.state !== 'lost') link.contactAt = Date.now()
    if (best.state === 'ready') link.currentAt = Date.now()
    if (!hasChanged) return
    link.period.abort()
    link.period = new AbortController()
    emit('link')
  })
  return checking
}

/** Checks every second, and every 1 to 10 s while no node answers. Never returns. */
export async function keepLink() {
  for (;;) {
    await untilVisible()
    await checkLink()
    await wait(Math.min(1000 + (Date.now() - link.contactAt) / 4, 10_000), 'link', 'visibilitychange')
  }
}
