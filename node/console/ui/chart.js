// Line charts over time.

import { fill, h } from './dom.js'
import * as format from './format.js'

/** The number of line styles in the style sheet. */
const STYLES = 5
/** The age of the first point from which the axis shows dates. */
const DATED_AFTER_US = 12 * 3600e6

/**
 * The legend shows `summary`, or else the last value.
 *
 * @typedef {{ name: string, points: [at: number, value: number | null][], summary?: number }} Series
 */

/** @type {(tag: string, attributes: import('./dom.js').Attributes, ...content: Content[]) => Element} */
const svg = (tag, attributes, ...content) =>
  fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, content)

/** @type {(values: number[]) => number[]} */
const bounds = (values) =>
  values.reduce(([low, high], value) => [Math.min(low, value), Math.max(high, value)], [Infinity, -Infinity])

/**
 * Round values for the bottom and the top of the axis, whose middle is round too.
 *
 * @type {(values: number[]) => number[]}
 */
function axis(values) {
  const [low, high] = bounds(values)
  const magnitude = 10 ** Math.floor(Math.log10((high - low || Math.abs(high) || 2) / 2))
  const ranges = [1, 2, 3, 5, 10, 20].map((factor) => {
    const bottom = Math.floor(low / magnitude) * magnitude
    return [bottom, bottom + 2 * factor * magnitude]
  })
  return ranges.find(([, top]) => top >= high) ?? [low, high]
}

/**
 * @param {string} title
 * @param {Series[]} series
 * @param {{ unit?: format.Format, fromZero?: boolean, gap?: number }} [options] a line is broken between points that are
 *   more than `gap` apart
 */
export function chart(title, series, { unit = format.number, fromZero = false, gap = Infinity } = {}) {
  const points = series.flatMap((each) => each.points)
  const values = points.flatMap(([, value]) => value ?? [])
  const caption = h('figcaption', '', title)
  if (!values.length) return h('figure', 'chart', caption, h('div', 'empty', 'No values yet'))
  const [first, last] = bounds(points.map(([at]) => at))
  const [bottom, top] = axis(fromZero ? [0, ...values] : values)

  /** @type {(points: Series['points']) => string} */
  function line(points) {
    const steps = points.map(([at, value], index) => {
      if (value === null) return ''
      const place = [(at - first) / (last - first || 1), (top - value) / (top - bottom || 1)].map((share) =>
        (share * 100).toFixed(2),
      )
      const [formerAt, former] = points[index - 1] ?? [0, null]
      return former === null || at - formerAt > gap ? `M${place}h0` : `L${place}`
    })
    return steps.join('')
  }

  const description = `${title}: from ${bounds(values).map(unit).join(' to ')}`
  const plot = svg(
    'svg',
    { viewBox: '0 0 100 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': description },
    svg('path', { class: 'rules', d: 'M0,0h100M0,50h100M0,100h100' }),
    series.map((each, index) => svg('path', { class: `line-${index % STYLES}`, d: line(each.points) })),
  )
  const legend = series.map(({ name, points, summary }, index) => {
    const sample = svg('svg', { 'aria-hidden': true }, svg('path', { class: `line-${index % STYLES}`, d: 'M1,4h14' }))
    return h('span', '', sample, `${name}:`, h('b', '', unit(summary ?? points.findLast(([at]) => at === last)?.[1])))
  })
  const scale = h(
    'div',
    'scale',
    [top, (top + bottom) / 2, bottom].map((value) => h('span', '', unit(value))),
  )
  const time = Date.now() * 1000 - first > DATED_AFTER_US ? format.dateTime : format.time
  const times = h(
    'div',
    'times',
    [first, last].map((at) => h('span', '', time(at))),
  )
  return h('figure', 'chart', caption, h('div', 'plot', scale, plot, times), h('div', 'legend', legend))
}
