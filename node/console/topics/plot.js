// The chart of a number in the values of a topic: from its history, or else from the values that the page has seen.

import { get, Problem } from '../net/api.js'
import { inform } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { field, valuesOf } from '../ui/form.js'
import * as format from '../ui/format.js'
import { parseJson, SHOWN_MAX } from '../ui/message.js'
import { live, loaded } from '../ui/page.js'
import { OUTAGE_FACTOR, sampleOf, timeline } from '../ui/timeline.js'
import { button } from '../ui/widgets.js'
import { chartOfIncrease } from './increase.js'
import { isFollowed, SAMPLED, valuesSeen } from './live.js'
import { missingNote, saveHistory } from './past.js'

/** @import { Sample } from '../ui/timeline.js' */

/** A period with more values is shown in at most this many steps. */
const STEPS = 400
/** The lengths of steps, seconds. Longer ones are whole days. */
const LENGTHS = [1, 2, 3, 5, 10, 15, 30, 60, 120, 180, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200]
/** Deletions are sought among this many of the latest changes. With more changes in a period, an empty step is an outage anyway. */
const CHANGES_MAX = OUTAGE_FACTOR * STEPS
const DEPTH_MAX = 8
const FIELDS_MAX = 100
const REDRAW_MS = 500
const REDRAW_DAYS_MS = 10_000
/** By their seconds. */
const PERIODS = { 900: '15 minutes', 3600: '1 hour', 86400: '24 hours', 604800: '7 days', 2678400: '31 days', Infinity: 'All' }
const PAYLOADS = { json: false, preview: SHOWN_MAX }

/** @typedef {{ timestamp: number, payload?: string | null }} Value */
/**
 * @typedef {object} Period what a chart shows of a history
 * @property {string} title
 * @property {Sample[]} samples
 * @property {number} revision
 * @property {Query<'/v1/history', 'get'>} selection its values
 * @property {Query<'/v1/history', 'get'>} [division] the parameters that make its steps
 * @property {Api['Horizon']} [horizon] if the period begins before it
 */

/**
 * The numbers in a JSON value, by their paths as in RFC 9535. `true` and `false` count as 1 and 0.
 *
 * @type {(value: unknown, path?: string[]) => [string, number][]}
 */
function numbersIn(value, path = []) {
  if (Number.isFinite(value) || typeof value === 'boolean') return [[`$${path.join('')}`, Number(value)]]
  if (!value || typeof value !== 'object' || path.length === DEPTH_MAX) return []
  /** @param {string} name */
  const step = (name) => (/^[a-z_]\w*$/i.test(name) ? `.${name}` : `[${Array.isArray(value) ? name : JSON.stringify(name)}]`)
  const members = Object.entries(value).slice(0, FIELDS_MAX)
  return members.flatMap(([name, member]) => numbersIn(member, [...path, step(name)]))
}

/** @type {(value: Value) => Map<string, number>} */
const numbersOf = ({ payload }) => new Map(numbersIn(parseJson(payload ?? '')))

/** @type {(value: Value, path: string) => Sample} */
const sampleAt = (value, path) => sampleOf(value.timestamp, numbersOf(value).get(path))

/** @type {(at: number) => string} */
const isoTime = (at) => new Date(at / 1000).toJSON()

/**
 * Reads pages until it has `limit` items or steps, or all.
 *
 * @type {(query: Query<'/v1/history', 'get'> & { limit: number }, signal: AbortSignal) => Promise<Api['PastPage']>}
 */
async function readHistory(query, signal) {
  const all = await get('/v1/history', query, signal)
  while (all.next && (all.steps ?? all.items).length < query.limit) {
    const { items, steps, next, horizon, truncated } = await get('/v1/history', { ...query, cursor: all.next }, signal)
    all.items.push(...items)
    all.steps?.push(...(steps ?? []))
    Object.assign(all, { next }, truncated && { horizon, truncated })
  }
  return all
}

/**
 * Reads the period that ends with the last change up to the revision `until`.
 *
 * @type {(selection: { topic: string, until?: number }, path: string, period_s: number, signal: AbortSignal) => Promise<Period>}
 */
async function readPeriod(selection, path, period_s, signal) {
  const newest = await readHistory({ ...selection, order: 'desc', limit: 1, values: false }, signal)
  const revision = selection.until ?? newest.revision
  const end = newest.items[0]?.timestamp ?? 0
  const period = { ...selection, until: revision, from: isoTime(Math.max(0, end - period_s * 1e6)) }
  const values = await readHistory({ ...period, order: 'desc', limit: STEPS, ...PAYLOADS }, signal)
  // Of the values with one timestamp, the last one written corrects the others.
  const valid = values.items.filter(({ timestamp }, index) => timestamp !== values.items[index - 1]?.timestamp)
  const samples = valid.map((item) => sampleAt(item, path)).reverse()
  const plain = { title: path, samples, revision, selection: period, horizon: values.truncated ? values.horizon : undefined }
  if (!values.next) return plain

  const [oldest] = (await readHistory({ ...period, limit: 1, values: false }, signal)).items
  const start = Math.max(end - period_s * 1e6, oldest?.timestamp ?? end)
  const shortest_s = (end - start + 1) / 1e6 / STEPS
  const step_s = LENGTHS.find((length_s) => length_s >= shortest_s) ?? Math.ceil(shortest_s / 86_400) * 86_400
  const division = { step_s: String(step_s), path, to: isoTime(end + 1000) }
  const { steps, horizon, truncated } = await readHistory({ ...period, ...division, limit: 2 * STEPS }, signal)
  // Nodes make no steps of `true` and `false`.
  if (!steps?.some(({ count }) => count)) return { ...plain, title: `${path} in the last ${samples.length} values` }

  const { items: changes } = await readHistory({ ...period, order: 'desc', limit: CHANGES_MAX, values: false }, signal)
  /** @param {number} [at] */
  const stepOf = (at = Infinity) => Math.floor(at / 1e6 / step_s)
  // A deletion leaves no gap if a value follows within its step.
  const deletions = changes.filter(
    ({ deleted, timestamp }, index) => deleted && stepOf(changes[index - 1]?.timestamp) > stepOf(timestamp),
  )
  const all = [
    // Between steps with readings, the line holds by itself.
    ...steps.filter(({ count }, index) => count || !index).map((step) => sampleOfStep(step, start, end)),
    ...deletions.map(({ timestamp }) => sampleOf(timestamp)),
    // A device's clock may be a little ahead, and the future has no steps.
    ...samples.filter(({ at, count }) => count && at >= (steps.at(-1)?.ends_at ?? 0)),
  ]
  return {
    ...plain,
    title: `${path} in steps of ${format.seconds(step_s)}`,
    samples: all.sort((a, b) => a.at - b.at),
    division,
    horizon: truncated ? horizon : plain.horizon,
  }
}

/** @type {(step: Api['PastStep'], start: number, end: number) => Sample} its part from `start` to `end` */
function sampleOfStep({ at, ends_at, count, sum, min, max, last, average }, start, end) {
  // A value that only holds is from before the period.
  if (!count) return sampleOf(start - 1, last ?? undefined)
  const held = { min: Number(min), max: Number(max), last: Number(last), average: Number(average) }
  return { at: Math.max(at, start), until: Math.min(ends_at, end), count, sum, ...held }
}

/** @type {(samples: Sample[], period_s: number) => number} */
const startOf = (samples, period_s) => (samples.at(-1)?.until ?? 0) - period_s * 1e6

/** @type {(period: Period, period_s: number, signal: AbortSignal, now?: number) => Content} */
function chartOf({ title, samples, revision, selection, division, horizon }, period_s, signal, now) {
  const start = startOf(samples, period_s)
  // A live chart has moved on since it was selected.
  const shown = { ...selection, until: revision, from: isoTime(Math.max(0, start)) }
  const to = isoTime((samples.at(-1)?.until ?? 0) + 1000)
  const save = [
    button('Export this period as CSV', () => saveHistory(shown, signal)),
    division && button('Export these steps as CSV', () => saveHistory({ ...shown, ...division, to }, signal)),
  ]
  const warning = horizon && start < horizon.time && missingNote('This period begins before the oldest kept value.', horizon)
  return h('div', 'stack', warning, timeline(title, samples, start, now), h('div', 'row', save))
}

/**
 * Returns a function that gives the present time by the clock that stamps the values. It assumes the browser's clock until it
 * has seen a value arrive.
 *
 * @type {() => (latest?: number) => number}
 */
function clockOfValues() {
  /** @type {number | undefined} */
  let former
  /** @type {number | undefined} */
  let lag
  return (latest = 0) => {
    const now = Date.now() * 1000
    if (former && latest > former) lag = Math.min(lag ?? Infinity, now - latest)
    former = latest
    return now - (lag ?? 0)
  }
}

/**
 * A live chart of the history. New values come from the history too, so none is missed while the page has no connection.
 *
 * @type {(topic: string, path: string, period_s: number, signal: AbortSignal) => HTMLElement}
 */
function followHistory(topic, path, period_s, signal) {
  const clock = clockOfValues()
  /** @type {Period | undefined} */
  let shown
  async function extend() {
    if (!shown || shown.samples.length > 4 * STEPS) return readPeriod({ topic }, path, period_s, signal)
    // A late reading may have any time within the period.
    const from = isoTime(Math.max(0, startOf(shown.samples, period_s)))
    const further = { topic, from, since: shown.revision, limit: STEPS, ...PAYLOADS }
    const { items, next, revision, horizon } = await readHistory(further, signal)
    const isLate = (items[0]?.timestamp ?? Infinity) <= (shown.samples.at(-1)?.until ?? 0)
    // The history may also have dropped changes that the chart has not read.
    if (next || isLate || horizon.revision > shown.revision) return readPeriod({ topic }, path, period_s, signal)
    const all = [...shown.samples, ...items.map((item) => sampleAt(item, path))].sort((a, b) => a.at - b.at)
    const start = startOf(all, period_s)
    // The last sample before the period may hold within it.
    return { ...shown, samples: all.filter((_, index) => (all[index + 1]?.at ?? Infinity) > start), revision }
  }
  async function draw() {
    shown = await extend()
    return chartOf(shown, period_s, signal, clock(shown.samples.at(-1)?.until))
  }
  return live(signal, draw, REDRAW_MS)
}

/**
 * A live chart of the values that the page has seen.
 *
 * @type {(topic: string, path: string, signal: AbortSignal) => HTMLElement}
 */
function followSeen(topic, path, signal) {
  const clock = clockOfValues()
  async function draw() {
    const values = valuesSeen(topic)
    const samples = values.flatMap((value) => {
      const knownUntil = value.knownUntil ?? (value === values.at(-1) && !isFollowed(topic) ? value.timestamp : undefined)
      return [sampleAt(value, path), knownUntil === undefined ? [] : sampleOf(knownUntil)].flat()
    })
    return timeline(path, samples, 0, clock(values.at(-1)?.timestamp))
  }
  return live(signal, draw, REDRAW_MS)
}

/** @typedef {(path: string, period_s: number, signal: AbortSignal) => HTMLElement} Show */

/**
 * The choice of a number in `values` and of a period, above the chart that `show` makes of them; `null` if there are no numbers.
 *
 * @param {Value[]} values
 * @param {number | undefined} period_s the first choice; without it, no period is offered
 * @param {AbortSignal} signal
 * @param {Show} show
 * @param {Show} [showIncrease]
 * @returns {Content}
 */
function chooser(values, period_s, signal, show, showIncrease) {
  const paths = [...new Set(values.flatMap((value) => [...numbersOf(value).keys()]))].slice(0, FIELDS_MAX)
  if (!paths.length) return null
  const result = h('div')
  const choice = h(
    'form',
    { class: 'inline', onchange: draw },
    field('Field', 'path', paths[0], { options: Object.fromEntries(paths.map((path) => [path, path])) }),
    period_s && field('Period before the last change', 'period', period_s, { options: PERIODS }),
    showIncrease && field('Kind of chart', 'kind', 'values', { options: { values: 'Values', increase: 'Increase by day' } }),
  )
  let drawing = new AbortController()
  function draw() {
    drawing.abort()
    drawing = new AbortController()
    const { path, period, kind } = valuesOf(choice)
    const chosen = (kind === 'increase' && showIncrease) || show
    result.replaceChildren(chosen(path, Number(period), AbortSignal.any([signal, drawing.signal])))
  }
  draw()
  return [choice, result]
}

/**
 * The chart of a history up to the revision `until`; `null` if the `latest` values have no numbers.
 *
 * @type {(topic: string, latest: Value[], until: number, signal: AbortSignal) => Content}
 */
export const chartOfPast = (topic, latest, until, signal) =>
  chooser(
    latest,
    86_400,
    signal,
    (path, period_s, signal) =>
      loaded(readPeriod({ topic, until }, path, period_s, signal).then((period) => chartOf(period, period_s, signal))),
    (path, period_s, signal) => loaded(chartOfIncrease({ topic, until }, path, period_s, signal)),
  )

/**
 * Opens the live chart of a topic, which begins with the history if the topic has one.
 *
 * @param {string} topic
 */
export async function plot(topic) {
  const closed = new AbortController()
  const { signal } = closed
  const address = location.hash
  const past = await readHistory({ topic, order: 'desc', limit: 50, ...PAYLOADS }, signal).catch((error) => {
    if (!(error instanceof Problem && error.body.type === '/problems/no-history')) throw error
  })
  if (location.hash !== address) return
  const content = past
    ? chooser(
        past.items,
        3600,
        signal,
        (path, period_s, signal) => followHistory(topic, path, period_s, signal),
        (path, period_s, signal) => live(signal, () => chartOfIncrease({ topic }, path, period_s, signal), REDRAW_DAYS_MS),
      )
    : chooser(valuesSeen(topic), undefined, signal, (path, _, signal) => followSeen(topic, path, signal))
  const title = `Chart of ${topic}`
  if (!content) return void inform(title, h('p', '', 'A chart needs values that are numbers, or JSON with numbers in it.'))
  const hint =
    !past && h('p', 'hint', 'This topic has no history, so the chart has only the values that this page has seen. ', SAMPLED)
  inform(title, [content, hint], true).addEventListener('close', () => closed.abort())
}
