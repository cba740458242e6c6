// The form that defines an alert, with the objects that match now.

import { get, getText, Problem, send } from '../net/api.js'
import { parseAnswer, pathsIn } from '../objects/columns.js'
import { ask, STAY } from '../ui/dialog.js'
import { h, render } from '../ui/dom.js'
import { beside, field, lines, showError, submit, valuesOf } from '../ui/form.js'
import { counted, href } from '../ui/format.js'
import { table } from '../ui/page.js'
import { notify, WRITES } from '../ui/widgets.js'
import { describeValues, durationOf, secondsOf } from './format.js'

/** @import { Values } from '../ui/form.js' */

const PREVIEW_ROWS = 5
const SELECT_MAX = 32

/** @param {Values} values */
const settingsOf = ({ filter, where, for_s, until, select, topic }) =>
  /** @satisfies {Record<keyof Api['AlertSettings'], unknown>} */ ({
    filter,
    where,
    for_s: secondsOf(for_s, 'for_s'),
    until: until.trim() ? until : undefined,
    select: lines(select),
    topic: topic || undefined,
  })

/**
 * Throws the refusal that saving would get, or returns the warnings.
 *
 * @type {(name: string, body: Api['AlertSettings']) => Promise<string[]>}
 */
async function check(name, body) {
  const changes = [{ method: /** @type {const} */ ('PUT'), path: `/v1/alerts/${encodeURIComponent(name)}`, body }]
  const { refusals, warnings } = await send('post', '/v1/definitions/check', {}, { body: { changes }, isIdempotent: true })
  for (const { problem } of refusals) {
    const [, line, column] = /^(?:where|until): line (\d+), column (\d+)/.exec(problem.detail) ?? []
    throw new Problem(column ? { ...problem, line: Number(line), column: Number(column) } : problem)
  }
  return warnings.filter((warning) => warning.kind === 'alerts' && warning.name === name).map(({ text }) => text)
}

/**
 * The number of the objects that match, and the first of them.
 *
 * @param {ReturnType<typeof settingsOf>} settings
 */
async function matchesOf({ filter, where, select }) {
  const query = { filter, where, select, order_by: 'topic', limit: PREVIEW_ROWS }
  const { rows, count, mismatched } = parseAnswer(await getText('/v1/objects', query))
  const result = [
    count ? `${counted(count, 'object')} ${count === 1 ? 'matches' : 'match'} now.` : 'No object matches now.',
    mismatched > 0 && ` ${counted(mismatched, 'object')} cannot be judged.`,
  ]
  return [
    h('p', { class: `note ${mismatched ? 'warn' : 'plain'}`, role: 'status' }, result),
    table(rows, [
      ['Object', ({ topic }) => topic, 'mono'],
      ['Values', ({ cells }) => describeValues(select.length ? cells : []), 'mono'],
    ]),
  ]
}

/**
 * Opens the form for the selection of a table, whose condition has no parameters. The alert selects the paths that it tests.
 *
 * @param {{ filter: string, where?: string }} selection
 */
export function alertOn({ filter, where = '' }) {
  const select = [...new Set(pathsIn(where))].filter((path) => path !== '$').slice(0, SELECT_MAX)
  // The filter for the beginning of a text has the last character of Unicode, which no font shows.
  editAlert({ filter, where: where.replaceAll('\u{10ffff}', '\\udbff\\udfff'), select })
}

/** @param {Partial<Api['Alert']>} [alert] a new one has no name */
export function editAlert(alert = {}) {
  const isNew = !alert.name
  const code = { class: 'mono', rows: 2 }
  const [summary, warnings, matches] = [h('div', 'contents'), h('div', 'contents'), h('div', 'contents')]
  const fields = [
    beside(
      field('Name', 'name', alert.name, { required: true, readonly: !isNew, hint: 'Lower-case letters, digits, - and _' }),
      field('Objects', 'filter', alert.filter, { class: 'mono', required: true, hint: 'Such as fleet/+/+' }),
    ),
    field('Condition', 'where', alert.where, {
      ...code,
      rows: 3,
      required: true,
      hint: alert.where?.includes('\\udbff\\udfff')
        ? '\\udbff\\udfff follows all other characters, so the two comparisons test the beginning of a text.'
        : 'Such as $.state.celsius > 8, or age($.state) > 900',
    }),
    summary,
    beside(
      field('For', 'for_s', durationOf(alert.for_s ?? 0), { placeholder: '0s', hint: 'How long it must hold, such as 10m' }),
      field('Topic', 'topic', alert.topic, { class: 'mono', placeholder: 'alerts/NAME', hint: 'Beneath each object' }),
    ),
    beside(
      field('Until', 'until', alert.until, { ...code, hint: 'Optional. Must hold too before the alert is cleared.' }),
      field('Select', 'select', alert.select?.join('\n'), { ...code, hint: 'The values to copy: one path in each line' }),
    ),
    warnings,
    matches,
  ]
  /** @type {string[]} the warnings at which Save has stopped */
  let accepted = []
  /** Counts the previews, and the input that outdates them. */
  let latest = 0

  /** @type {(texts: string[], advice?: string) => void} */
  function warn(texts, advice) {
    const notes = texts.map((text) => h('p', { class: 'note warn', role: 'alert' }, text))
    render(warnings, notes, advice && h('p', 'hint', advice))
  }

  /** @param {Values} values */
  async function preview(values) {
    const [own, settings] = [++latest, settingsOf(values)]
    const texts = await check(values.name || 'unnamed', settings)
    const [count, rows] = await matchesOf(settings)
    if (own !== latest) return
    warn(texts)
    render(summary, count)
    render(matches, rows)
  }

  /** @type {(values: Values, pressed: string) => Promise<unknown>} */
  async function action(values, pressed) {
    if (pressed === 'Preview') {
      await preview(values)
      summary.firstElementChild?.scrollIntoView()
      return STAY
    }
    const [{ name }, body] = [values, settingsOf(values)]
    if (isNew && (await get('/v1/alerts', {})).items.some((other) => other.name === name))
      throw new Problem({ field: 'name', detail: 'An alert of this name exists. Choose another name, or edit it under Alerts.' })
    // Once saved, the alert has copied its values to the readers that a warning names.
    const texts = await check(name, body)
    if (texts.some((text) => !accepted.includes(text))) {
      accepted = texts
      warn(texts, 'Not saved yet. Press Save again to accept this.')
      warnings.firstElementChild?.scrollIntoView()
      return STAY
    }
    await send('put', '/v1/alerts/{name}', { name }, { body, isIdempotent: true })
    const isElsewhere = !location.hash.startsWith('#/alerts')
    notify('good', `Saved the alert ${name}.`, ...(isElsewhere ? [h('a', { href: href('alerts', name) }, 'Open it')] : []))
  }

  const title = isNew ? 'New alert' : `Edit the alert ${alert.name}`
  const buttons = [submit('Preview', { class: null, formnovalidate: true }), submit('Save', WRITES)]
  const key = isNew ? `${title} ${alert.filter} ${alert.where}` : title
  const form = ask(title, fields, buttons, action, { isWide: true, key }).querySelector('form')
  // A draft has opened instead.
  if (!form?.contains(matches)) return
  form.addEventListener('input', ({ target }) => {
    if (!(target instanceof Element && target.matches('[name$=filter], [name$=where], [name$=select]'))) return
    latest++
    render(summary)
    render(matches)
  })
  if (alert.where) preview(valuesOf(form)).catch((error) => latest === 1 && showError(form, error))
}
