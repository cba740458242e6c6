// Alerts: those that are raised, and their definitions.

import { get, send } from '../net/api.js'
import { hasRight } from '../net/link.js'
import { confirm } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import * as format from '../ui/format.js'
import { heading, intro, linkTo, live, section, table } from '../ui/page.js'
import { badge, button, empty, WRITES } from '../ui/widgets.js'
import { editAlert } from './editor.js'
import { describeValues, durationOf } from './format.js'
import { Raised } from './raised.js'

const REFRESH_MS = 1000
/** At first, so that the definitions are near, and on request. */
const [ROWS, ROWS_MAX] = [25, 1000]

/** @type {OpenScreen} */
export function open(root, { path: only, query }, signal) {
  const limit = query.has('more') ? ROWS_MAX : ROWS
  const raised = new Raised({ alert: only || undefined, limit }, signal)
  async function list() {
    await raised.refresh()
    return raised.count
      ? raisedOf(raised, limit < ROWS_MAX && format.href('alerts', only, { more: 'true' }))
      : nothing(raised, only)
  }
  async function definitions() {
    const { items } = hasRight('operate') ? await get('/v1/alerts', {}, signal) : { items: [] }
    const shown = items.filter(({ name }) => !only || name === only)
    return shown.length > 0 && definitionsOf(shown)
  }
  const all = only && h('a', { class: 'button', href: format.href('alerts') }, 'All alerts')
  root.append(
    heading(only ? `Alert ${only}` : 'Alerts', 'An alert is raised for each object that meets its condition.', all),
    live(signal, list, REFRESH_MS),
    live(signal, definitions),
  )
}

/** @type {(raised: Raised, more: string | false) => Content} */
function raisedOf({ items, count, now }, more) {
  const isCut = items.length < count
  const summary = [isCut && `The oldest ${format.number(items.length)} of `, format.counted(count, 'raised alert')]
  return [
    intro(summary, isCut && more && h('a', { class: 'button', href: more }, 'Show more')),
    table(items, [
      ['Age', ({ since }) => h('span', { title: `Since ${format.dateTime(since)}` }, ageOf(now - since))],
      ['Alert', ({ alert }) => linkTo('alerts', alert)],
      ['Object', ({ object, isUnknown }) => [linkTo('topics', object), isUnknown && unknownMark()], 'mono'],
      ['Values', ({ cells }) => (cells ? describeValues(cells) : h('span', 'muted', 'too large to copy')), 'mono'],
    ]),
  ]
}

function unknownMark() {
  const title = 'A value that raised this alert is missing or unreadable. Delete the alert topic to clear it.'
  return h('span', { title }, ' ', badge('warn', 'unknown'))
}

/** @param {number} micros */
const ageOf = (micros) => format.seconds(Math.max(0, micros / 1e6))

/** @type {(raised: Raised, only: string) => Content} */
function nothing({ filters }, only) {
  /** @type {(title: string, ...content: Content[]) => Content} */
  const card = (title, ...content) => h('div', 'card', empty(title, ...content))
  if (filters.length) return card('No alert is raised', !hasRight('admin') && 'The list has only alerts that you may read.')
  if (!hasRight('admin'))
    return card('No alerts that you may read', 'An administrator defines alerts, and the rights to read them.')
  const steps = ['Enter a condition in the ', h('a', { href: format.href('table') }, 'Table'), ', and press “Alert on this”.']
  return card(only ? 'No alert has this name' : 'No alerts are defined', steps)
}

/** @param {Api['Alert'][]} alerts */
function definitionsOf(alerts) {
  const notes = alerts.flatMap(({ name, error, warnings = [] }) =>
    [error ?? [], warnings].flat().map((text) => h('p', 'note warn', h('span', '', h('b', '', name), ': ', text))),
  )
  /** @type {Parameters<typeof table<Api['Alert']>>[1]} */
  const columns = [
    ['Alert', ({ name }) => linkTo('alerts', name)],
    ['Condition', conditionOf, 'mono third'],
    ['State', stateOf],
    ['Raised', ({ raised }) => format.number(raised), 'number'],
    ['Pending', ({ pending }) => format.number(pending), 'number'],
    ['Not judged', ({ mismatched }) => format.number(mismatched), 'number'],
    ['Lag', ({ lag_s }) => format.seconds(lag_s), 'number'],
  ]
  if (hasRight('admin')) columns.push(['Actions', actionsOf, 'controls'])
  return section('Definitions', notes, table(alerts, columns))
}

/** @param {Api['Alert']} alert */
const conditionOf = ({ filter, where, for_s, until }) => [
  h('a', { href: format.href('table', '', { filter, where }) }, where),
  h('div', 'hint', filter, Boolean(for_s) && ` · for ${durationOf(for_s ?? 0)}`, until && ` · until ${until}`),
]

/** @param {Api['Alert']} alert */
const stateOf = ({ state, starting, node }) => [
  state === 'waiting' ? badge('warn', state) : starting ? badge('plain', 'starting') : badge('good', state),
  node && h('div', 'hint', `at node ${node}`),
]

/** @param {Api['Alert']} alert */
function actionsOf(alert) {
  const { name, topics } = alert
  const remove = () => send('delete', '/v1/alerts/{name}', { name })
  const effect = `Its topics ${topics} are deleted too, so subscribers and sinks see its alerts as cleared.`
  return [
    button('Edit', () => editAlert(alert), WRITES),
    button('Delete…', () => confirm(`Delete the alert ${name}?`, effect, 'Delete', remove, `Deleted the alert ${name}.`), WRITES),
  ]
}
