// A chart of one number over time, with gaps for its outages.

import { chart } from './chart.js'
import { finely } from './format.js'

/** A pause is an outage if it is this many times as long as the usual interval. */
export const OUTAGE_FACTOR = 5
/** Shorter pauses are delays. */
const OUTAGE_MIN_US = 5e6
/** On each side of a pause, this many intervals determine the usual one. */
const NEIGHBOURS = 8
/** With fewer intervals on both sides together, there is no usual one. */
const NEIGHBOURS_MIN = 4
/** After the last value, the axis continues for as long as the values reach back, or else for this long. */
const SILENCE_SHOWN_US = 60e6

/**
 * The numbers from `at` to `until`: a single one, or those of a step. With the `count` 0, the topic has no number from `at` on.
 *
 * @typedef {Record<'at' | 'until' | 'count' | 'sum' | 'min' | 'max' | 'last' | 'average', number>} Sample
 */

/** @type {(at: number, value?: number) => Sample} */
export function sampleOf(at, value) {
  const number = value ?? 0
  return {
    at,
    until: at,
    count: value === undefined ? 0 : 1,
    min: number,
    max: number,
    sum: number,
    last: number,
    average: number,
  }
}

/** @type {(values: number[]) => number} */
const upperQuartile = (values) => values.toSorted((a, b) => a - b)[Math.round((values.length - 1) * 0.75)] ?? 0

/**
 * Whether a pause after the sample `index` is much longer than the intervals before it, and also than those after it. So a
 * device that changes its rate has no outage.
 *
 * @type {(samples: Sample[], index: number, pause: number) => boolean}
 */
function isOutage(samples, index, pause) {
  if (pause < OUTAGE_MIN_US) return false
  /** @type {(some: Sample[]) => number[]} */
  const intervals = (some) =>
    some.slice(1).flatMap((next, at) => (some[at].count && next.count ? (next.at - some[at].at) / some[at].count : []))
  const before = intervals(samples.slice(Math.max(0, index - NEIGHBOURS), index + 1))
  const after = intervals(samples.slice(index + 1, index + 2 + NEIGHBOURS))
  const usual = Math.max(upperQuartile(before), upperQuartile(after))
  return before.length + after.length >= NEIGHBOURS_MIN && pause > OUTAGE_FACTOR * usual
}

/**
 * A chart in which each number holds until the next one, unless an outage lies between them.
 *
 * @param {string} title
 * @param {Sample[]} samples oldest first
 * @param {number} from the first sample may be older
 * @param {number} [now] by default the time of the last sample
 */
export function timeline(title, samples, from, now = 0) {
  const [start, latest] = [Math.max(from, samples[0]?.at ?? 0), samples.at(-1)?.until ?? 0]
  const end = Math.max(latest, now)
  /** @type {number[][]} */
  const outages = []
  /** @type {Record<'mean' | 'max' | 'min', import('./chart.js').Series['points']>} */
  const points = { mean: [], max: [], min: [] }
  /** @type {(at: number, mean: number | null, max?: number | null, min?: number | null) => void} */
  function add(at, mean, max = mean, min = mean) {
    points.mean.push([at, mean])
    points.max.push([at, max])
    points.min.push([at, min])
  }
  /** @type {Sample[]} those that the line shows, so that the legend describes nothing else */
  const numbers = []
  /** @type {number[] | undefined} the one since the last number */
  let outage
  for (const [index, sample] of samples.entries()) {
    const { at, until, count, average, max, min, last } = sample
    const next = samples[index + 1]?.at ?? end
    const holds = count > 0 && !isOutage(samples, index, next - until)
    const isShown = count > 0 && (until >= start || (holds && next > start))
    if (isShown) {
      numbers.push(sample)
      add(at, average, max, min)
    }
    if (isShown && holds && next > until) for (const time of [until, next]) add(time, last)
    if (count) outage = undefined
    if (holds) continue
    add(until, null)
    if (outage) outage[1] = next
    else if (next > Math.max(until, start)) outages.push((outage = [Math.max(until, start), next]))
  }

  /** @param {'sum' | 'count'} name */
  const total = (name) => numbers.reduce((sum, sample) => sum + (sample.at < start ? 0 : sample[name]), 0)
  const [least, greatest] = [Math.min(...numbers.map(({ min }) => min)), Math.max(...numbers.map(({ max }) => max))]
  // Rounding must not take the mean beyond the extremes.
  const mean = total('count') ? Math.min(Math.max(total('sum') / total('count'), least), greatest) : numbers.at(-1)?.last
  const hasSteps = numbers.some(({ at, until }) => until > at)
  const hasSpread = numbers.some(({ min, max }) => min < max)
  const series = [
    { name: 'Latest', points: hasSteps ? [] : points.mean, summary: numbers.at(-1)?.last },
    { name: 'Mean', points: hasSteps ? points.mean : [], summary: mean },
    { name: 'Maximum', points: hasSpread ? points.max : [], summary: greatest },
    { name: 'Minimum', points: hasSpread ? points.min : [], summary: least },
  ]
  const period = [start, Math.min(end, latest + Math.max(latest - start, SILENCE_SHOWN_US))]
  return chart(title, series, { outages, period, unit: finely(greatest - least) })
}
