// Charts of lines and bars over time.

import { fill, h } from './dom.js'
import * as format from './format.js'

/** The number of line styles in the style sheet. */
const STYLES = 5
/** The age of the first point from which the axis shows dates. */
const DATED_AFTER_US = 12 * 3600e6

/**
 * The legend shows `summary`, or else the last value. A series without points appears only there.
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
 * @param {object} [options]
 * @param {format.Format} [options.unit]
 * @param {boolean} [options.fromZero]
 * @param {number} [options.gap] a line is broken at `null`, and between points that are further apart
 * @param {number[][]} [options.outages] they are shaded. Each is a beginning and an end
 * @param {number[]} [options.period] the beginning and the end of the axis
 * @param {{ from: number, to: number, value: number, name: string }[]} [options.bars] they rise from 0
 */
export function chart(title, series, options = {}) {
  const { unit = format.number, fromZero = false, gap = Infinity, outages = [], period, bars = [] } = options
  const points = series.flatMap((each) => each.points)
  const values = [...points.flatMap(([, value]) => value ?? []), ...bars.map(({ value }) => value)]
  const caption = h('figcaption', '', title)
  if (!values.length) return h('figure', 'chart', caption, h('div', 'empty', 'No values yet'))
  const [first, last] = period ?? bounds(points.map(([at]) => at))
  const [bottom, top] = axis(fromZero ? [0, ...values] : values)
  /** @type {(share: number) => string} */
  const percent = (share) => (Math.min(Math.max(share, 0), 1) * 100).toFixed(2)
  /** @param {number} at */
  const x = (at) => percent((at - first) / (last - first || 1))
  /** @param {number} value */
  const y = (value) => percent((top - value) / (top - bottom || 1))

  /** @param {(typeof bars)[number]} bar */
  function bar({ from, to, value, name }) {
    const margin = (to - from) / 10
    const d = `M${x(from + margin)},${y(0)}V${y(value)}H${x(to - margin)}V${y(0)}z`
    return svg('path', { class: 'bar', d }, svg('title', {}, `${name}: ${unit(value)}`))
  }

  /** @type {(points: Series['points'], style: string) => Element[]} */
  function line(points, style) {
    /** @type {string[][]} */
    const parts = []
    for (const [index, [at, value]] of points.entries()) {
      if (value === null) continue
      const [formerAt, former] = points[index - 1] ?? [0, null]
      if (former === null || at - formerAt > gap) parts.push([])
      parts.at(-1)?.push(`${x(at)},${y(value)}`)
    }
    const dots = parts.filter((part) => new Set(part).size === 1).map(([place]) => `M${place}h0`)
    return [
      svg('path', { class: style, d: parts.map((part) => `M${part.join('L')}`).join('') }),
      svg('path', { class: `${style} dots`, d: dots.join('') }),
    ]
  }

  const drawn = series.filter(({ points }) => points.length)
  const description = `${title}: from ${bounds(values).map(unit).join(' to ')}`
  const plot = svg(
    'svg',
    { viewBox: '0 0 100 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': description },
    svg('path', { class: 'outages', d: outages.map(([from, to]) => `M${x(from)},0H${x(to)}V100H${x(from)}z`).join('') }),
    svg('path', { class: 'rules', d: 'M0,0h100M0,50h100M0,100h100' }),
    bars.map(bar),
    drawn.map(({ points }, index) => line(points, `line-${index % STYLES}`)),
  )
  /** @type {(name: string, value: string, style?: string, d?: string) => HTMLElement} */
  const entry = (name, value, style, d = 'M1,4h14') =>
    h('span', '', style && svg('svg', { 'aria-hidden': true }, svg('path', { class: style, d })), `${name}:`, h('b', '', value))
  const legend = series.map((each) => {
    const value = each.summary ?? each.points.findLast(([at]) => at === last)?.[1]
    return entry(each.name, unit(value), drawn.includes(each) ? `line-${drawn.indexOf(each) % STYLES}` : undefined)
  })
  if (outages.length) {
    const total = format.seconds(outages.reduce((sum, [from, to]) => sum + to - from, 0) / 1e6)
    legend.push(entry(format.counted(outages.length, 'gap'), total, 'outages', 'M1,-1h14v10h-14z'))
  }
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
