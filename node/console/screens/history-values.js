// The stored values of one topic: a chart of a number in them, their writers, and their differences.

import { get } from '../net/api.js'
import { trimmedNote } from '../topics/past.js'
import { chartOfPast } from '../topics/plot.js'
import { inform } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { dateTime, writer } from '../ui/format.js'
import { linesOf, propertiesOf, SHOWN_MAX, writerOf } from '../ui/message.js'
import { morePages, table } from '../ui/page.js'
import { sideBySide } from '../ui/versions.js'
import { button, empty, WRITES } from '../ui/widgets.js'
import { changeOf, previewRevert, undoButton } from './history-changes.js'

/** @import { Past } from './history.js' */

const ROWS = 50

/**
 * The first page that is not empty, or the last.
 *
 * @type {(past: Past, query: Query<'/v1/history', 'get'>) => Promise<Api['PastPage']>}
 */
async function read(past, query) {
  const shown = { details: true, json: false, preview: SHOWN_MAX }
  const page = await get('/v1/history', { topic: past.topic, until: past.revision, ...shown, ...query }, past.signal)
  return page.next && !(page.steps ?? page.items).length ? read(past, { ...query, cursor: page.next }) : page
}

/** @param {Past} past */
export async function valuesOfTopic(past) {
  /** @param {string} [cursor] */
  const load = (cursor) => read(past, { order: 'desc', limit: ROWS, cursor })
  const latest = await load()
  /** @type {Api['Horizon'] | undefined} */
  let trimmed
  /** @param {Api['ChangeItem']} item */
  function actions(item) {
    // The oldest value may have been written before the horizon.
    const request = { filter: past.topic, to: Math.max(item.revision, past.horizon.revision) }
    return [
      button('Compare', () => compare(past, item)),
      item.deleted
        ? undoButton(past.topic, item)
        : !item.late && item.replaced_by && button('Revert to…', () => previewRevert('Revert', request), WRITES),
    ]
  }
  const list = morePages(
    async (cursor) => {
      const page = cursor ? await load(cursor) : latest
      if (page.truncated) trimmed = page.horizon
      return page
    },
    (items) => [
      table(
        items,
        [
          ['Time', ({ timestamp }) => dateTime(timestamp)],
          ['Value', changeOf, 'mono clip'],
          ['Written by', writerOf],
          ['Revision', ({ revision }) => revision, 'number'],
          ['Actions', actions, 'controls'],
        ],
        empty('No values of this topic', 'Changes, Deletions and Tree include the topics beneath it.'),
      ),
      trimmed && trimmedNote(trimmed),
    ],
  )
  const chart = chartOfPast(past.topic, latest.items, past.revision, past.signal)
  return [chart && h('div', 'card stack tall', chart), list]
}

/**
 * Shows a value beside the one that the topic held before.
 *
 * @type {(past: Past, item: Api['ChangeItem']) => Promise<void>}
 */
async function compare(past, item) {
  const { items } = await read(past, { order: 'desc', limit: ROWS, until: item.revision - 1 })
  const versions = [items.find(({ late }) => !late) ?? [], item].flat().map((version) => ({
    title: `Revision ${version.revision}${version.publisher ? `, by ${writer(version)}` : ''}`,
    text: version.deleted ? '(no value)' : linesOf(version),
  }))
  const remark = versions.length === 1 && h('p', 'hint', 'The history has no earlier value.')
  inform(`Change of ${past.topic}`, [sideBySide(versions), remark, !item.deleted && propertiesOf(item)], true)
}
