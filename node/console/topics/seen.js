// The values of a topic that the page has seen: the difference of two, and a chart of a number in them.

import { chart } from '../ui/chart.js'
import { inform } from '../ui/dialog.js'
import { h, render } from '../ui/dom.js'
import { beside, field, valuesOf } from '../ui/form.js'
import * as format from '../ui/format.js'
import { linesOf, parseJson } from '../ui/message.js'
import { sideBySide } from '../ui/versions.js'
import { valuesSeen } from './live.js'

const SAMPLED = 'The page reads visible topics twice a second, so it misses values in between.'
const DEPTH_MAX = 8
const FIELDS_MAX = 100

/** @param {string} topic */
export function compare(topic) {
  const values = valuesSeen(topic).toReversed()
  const options = Object.fromEntries(
    values.map(({ timestamp, revision }, index) => [index, `${format.time(timestamp)}, revision ${revision}`]),
  )
  const result = h('div')
  const choice = h('form', { onchange: draw }, beside(field('From', 'from', 1, { options }), field('To', 'to', 0, { options })))
  function draw() {
    const chosen = Object.values(valuesOf(choice)).map((index) => values[Number(index)])
    render(result, sideBySide(chosen.map((value) => ({ title: `Revision ${value.revision}`, text: linesOf(value) }))))
  }
  draw()
  inform(`Compare values of ${topic}`, [choice, result, h('p', 'hint', SAMPLED)], true)
}

/**
 * The numbers in a JSON value, by their paths. `true` and `false` count as 1 and 0.
 *
 * @type {(value: unknown, path?: string[]) => [string, number][]}
 */
function numbersIn(value, path = []) {
  if (Number.isFinite(value) || typeof value === 'boolean') return [[path.join('.') || 'value', Number(value)]]
  if (!value || typeof value !== 'object' || path.length === DEPTH_MAX) return []
  return Object.entries(value).flatMap(([name, member]) => numbersIn(member, [...path, name]))
}

/** @param {string} topic */
export function plot(topic) {
  const title = `Chart of ${topic}`
  const samples = () =>
    valuesSeen(topic).map(({ timestamp, payload }) => ({ timestamp, numbers: new Map(numbersIn(parseJson(payload ?? ''))) }))
  const names = [...new Set(samples().flatMap(({ numbers }) => [...numbers.keys()]))].slice(0, FIELDS_MAX)
  if (!names.length) return void inform(title, h('p', '', 'A chart needs values that are numbers, or JSON with numbers in it.'))
  const result = h('div')
  const choice = h(
    'form',
    { onchange: draw },
    field('Field', 'name', names[0], { options: Object.fromEntries(names.map((name) => [name, name])) }),
  )
  function draw() {
    const { name } = valuesOf(choice)
    render(
      result,
      chart(name, [
        { name: 'Latest', points: samples().map(({ timestamp, numbers }) => [timestamp, numbers.get(name) ?? null]) },
      ]),
    )
  }
  draw()
  const timer = setInterval(draw, 500)
  inform(title, [choice, result, h('p', 'hint', SAMPLED)], true).addEventListener('close', () => clearInterval(timer))
}
