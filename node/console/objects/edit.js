// The form that edits one cell. It is not a part of the rows, so their updates leave its input alone.

import { getRecord, Problem } from '../net/api.js'
import { undoable } from '../topics/undo.js'
import { h, render } from '../ui/dom.js'
import { field, form, showError, submit, valuesOf } from '../ui/form.js'
import { parseJson } from '../ui/message.js'
import { button, notify, WRITES } from '../ui/widgets.js'
import { lookUp, namesOf, titleOf } from './columns.js'
import { normal, plain } from './json.js'
import { Conflict, placeOf, writeCell } from './write.js'

/** @import { Row } from './columns.js' */

/** @type {HTMLElement | undefined} */
let lastNotice

/** @type {(subject: string, revert: () => Promise<unknown>) => void} */
function offerUndo(subject, revert) {
  async function undo() {
    await revert()
    if (notice.contains(document.activeElement)) document.querySelector(/** @type {'div'} */ ('[role=grid]'))?.focus()
    notice.remove()
    undoable.delete(notice)
    notify('good', `Restored ${subject}.`)
  }
  const notice = notify('good', `Saved ${subject}.`, button('Undo', undo, WRITES))
  undoable.add(notice)
  // A series of edits would cover the table.
  lastNotice?.remove()
  lastNotice = notice
}

/**
 * @param {Row} row
 * @param {string} path
 * @param {Row | undefined} model a row that has this cell
 * @param {() => void} close
 */
export function cellEditor(row, path, model, close) {
  const [names, subject] = [namesOf(path), `${titleOf(path)} of ${row.topic}`]
  let former = lookUp(row, path)
  // A field of one line would drop line ends.
  const isText = (former ?? model?.cells.get(path) ?? '')[0] === '"' && !/[\r\n]/.test(plain(former ?? ''))
  const target = h('div', { class: 'hint', role: 'status' }, '…')
  const fields = [
    field(subject, 'value', isText ? plain(former ?? '') : former, { class: 'mono' }),
    field('Type', 'type', isText ? 'text' : 'json', { options: { text: 'Text', json: 'Number or JSON' } }),
    target,
  ]
  const locate = () => placeOf(row.topic, names, model?.topic)

  /** @param {import('../ui/form.js').Values} values */
  async function save({ value, type }) {
    const json = type === 'text' ? JSON.stringify(value) : value.trim()
    if (parseJson(json) === undefined) {
      throw new Problem({ field: 'value', detail: 'This is not a number or JSON. Correct it, or choose the type Text.' })
    }
    try {
      if (normal(json) !== normal(former)) offerUndo(subject, await writeCell(await locate(), former, json))
      close()
    } catch (error) {
      if (!(error instanceof Conflict)) throw error
      former = error.json
      throw new Problem({ field: 'value', detail: `${error.message} Saving again replaces that change.` })
    }
  }

  async function showTarget() {
    const { topic } = await locate()
    const record = await getRecord(topic)
    render(target, record ? 'Changes the topic ' : 'Creates the topic ', h('span', 'mono', topic), '.')
  }

  const element = form('editor', fields, [submit('Save', WRITES), button('Cancel', close)], save)
  element.ariaLabel = 'Edit the cell'
  element.addEventListener('keydown', ({ key, isComposing }) => key === 'Escape' && !isComposing && close())
  showTarget().catch((error) => showError(element, error))
  const initial = JSON.stringify(valuesOf(element))
  return { element, isChanged: () => JSON.stringify(valuesOf(element)) !== initial }
}
