// The form that defines a view, with a preview of its rows.

import { explain, guardOf, Problem, send } from '../net/api.js'
import { ask, STAY } from '../ui/dialog.js'
import { h, render } from '../ui/dom.js'
import { beside, field, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { code, oneLine } from '../ui/message.js'
import { linkTo, table } from '../ui/page.js'
import { empty, notify, WRITES } from '../ui/widgets.js'

/** @import { Values } from '../ui/form.js' */

const PREVIEW_ROWS = 5

/** @type {(rows: Api['ViewRow'][], ifEmpty: Content) => Content} */
export const rowTable = (rows, ifEmpty) =>
  table(
    rows,
    [
      ['Key', ({ key }) => oneLine({ payload: JSON.stringify(key) }), 'mono'],
      ['Value', ({ value }) => oneLine({ payload: JSON.stringify(value) }), 'mono'],
      ['Topic', ({ topic }) => linkTo('topics', topic), 'mono'],
    ],
    ifEmpty,
  )

/** @type {(errors: Api['RecordError'][], ifEmpty?: Content) => Content} */
export const errorTable = (errors, ifEmpty) =>
  table(
    errors,
    [
      ['Topic', ({ topic }) => linkTo('topics', topic), 'mono'],
      ['Error', ({ message, line, column }) => [message, line && ` (line ${line}, column ${column})`]],
    ],
    ifEmpty,
  )

/**
 * One path as it is, or several as JSON.
 *
 * @type {(values: Values, field: string) => unknown}
 */
function pathsOf(values, field) {
  try {
    return /^\s*["[{]/.test(values[field]) ? JSON.parse(values[field]) : values[field] || undefined
  } catch (error) {
    throw new Problem({ field, detail: `${explain(error)}. Write several paths as JSON: ["$.site", "$.name"]` })
  }
}

/** @param {Api['ViewTrial']} trial */
function previewOf({ tried, rows, errors, log, estimate }) {
  const result = `${format.counted(tried, 'record')} tried: ${format.counted(rows.length, 'row')}, ${format.counted(errors.length, 'error')}.`
  const whole = `The whole view has about ${format.counted(estimate.rows, 'row')} and ${format.bytes(estimate.bytes)}, and is built in ${format.seconds(Math.max(1, estimate.build_s))}.`
  return [
    h('p', { class: `note ${errors.length ? 'warn' : 'plain'}`, role: 'status' }, `${result} ${whole}`),
    rowTable(
      rows.slice(0, PREVIEW_ROWS),
      empty('No rows', tried ? 'The records lack the key, or do not meet the condition.' : 'No topic matches the filter.'),
    ),
    errorTable(errors.slice(0, PREVIEW_ROWS)),
    log.length > 0 && code(log.join('\n')),
  ]
}

/** @param {Api['ViewStatus']} [view] */
export function editView(view) {
  const latest = view?.replacement ?? view
  const guard = guardOf(latest)
  const definition = latest?.definition
  const [key, value] = [definition?.key, definition?.value].map((paths) =>
    typeof paths === 'string' ? paths : JSON.stringify(paths ?? undefined),
  )
  const preview = h('div', 'contents')
  const map = field('Map function', 'map', definition?.map, {
    rows: 6,
    placeholder: 'function (doc, meta) { emit(doc.site, doc.temp) }',
  })
  const fields = [
    beside(
      field('Name', 'name', view?.name, { required: true, readonly: Boolean(view), hint: 'Lower-case letters, digits, - and _' }),
      field('Topic filter', 'filter', definition?.filter, { class: 'mono', required: true, hint: 'Such as sites/+/+/state' }),
    ),
    beside(
      field('Key', 'key', key, { class: 'mono', hint: 'Sorts the rows: $.temp, or ["topic[1]", "$.temp"]' }),
      field('Value', 'value', value, { class: 'mono', hint: 'Optional. Groups have the sum of numbers.' }),
    ),
    beside(
      field('Condition', 'where', definition?.where, { class: 'mono', hint: 'Optional, such as $.temp > 30' }),
      field('Database', 'database', definition?.database, { class: 'mono', hint: 'Optional. Records then have its _id.' }),
    ),
    h('details', { open: Boolean(definition?.map) }, h('summary', '', 'JavaScript instead of key and value'), map),
    preview,
  ]

  /** @type {(values: Values, pressed: string) => Promise<unknown>} */
  async function action(values, pressed) {
    const { name, database, filter, where, map } = values
    render(preview)
    const body = {
      database: database || undefined,
      filter,
      where: where || undefined,
      map: map || undefined,
      key: pathsOf(values, 'key'),
      value: pathsOf(values, 'value'),
    }
    if (pressed === 'Preview') {
      const trial = await send('put', '/v1/views/{name}', { name, dry_run: true }, { body, isIdempotent: true })
      if ('tried' in trial) render(preview, previewOf(trial))
      preview.firstElementChild?.scrollIntoView()
      return STAY
    }
    await guard((headers) => send('put', '/v1/views/{name}', { name }, { body, headers }))
    notify('good', `Saved the view ${name}.`)
    if (!view) location.assign(format.href('views', name))
  }
  ask(
    view ? `Edit the view ${view.name}` : 'New view',
    fields,
    [submit('Preview', { class: null }), submit('Save', WRITES)],
    action,
    { isWide: true },
  )
}
