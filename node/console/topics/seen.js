// The difference between two values of a topic that the page has seen.

import { inform } from '../ui/dialog.js'
import { h, render } from '../ui/dom.js'
import { beside, field, valuesOf } from '../ui/form.js'
import * as format from '../ui/format.js'
import { linesOf } from '../ui/message.js'
import { sideBySide } from '../ui/versions.js'
import { SAMPLED, valuesSeen } from './live.js'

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
