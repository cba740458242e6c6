// The changes of a branch, one row for each revision, and taking them back after a preview.

import { get, Problem, send } from '../net/api.js'
import { emit } from '../net/link.js'
import { trimmedNote } from '../topics/past.js'
import { ask, inform } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { submit } from '../ui/form.js'
import { counted, dateTime, href, number } from '../ui/format.js'
import { oneLine, writerOf } from '../ui/message.js'
import { morePages, table } from '../ui/page.js'
import { badge, button, empty, notify, WRITES } from '../ui/widgets.js'

/** @import { Past } from './history.js' */
/** @typedef {{ first: Api['ChangeItem'], levels: string[], written: number, deleted: number }} Operation its topics share `levels` */

const ROWS = 50
/** A range of revisions with more operations is narrowed rather than read. */
const RANGE_OPERATIONS_MAX = 500
/** No value meets this condition, and a feed does not apply it to deletions. */
export const NO_VALUES = '!topic'

/** @type {(item: Api['ChangeItem']) => Content} */
export function changeOf(item) {
  const content = item.expired ? badge('plain', 'expired') : item.deleted ? badge('bad', 'deleted') : oneLine(item)
  return [item.late && [badge('warn', 'late'), ' '], content]
}

/**
 * The operations after `since` and up to `until`, latest first; `undefined` if they are too many.
 *
 * @type {(past: Past, where: string | undefined, since: number, until: number) => Promise<Operation[] | undefined>}
 */
async function operationsIn(past, where, since, until) {
  const { filter, signal } = past
  /** @type {Operation[]} */
  const operations = []
  const query = { filter: [filter], where, every: true, since: String(since), limit: 1000, json: false, preview: 120 }
  for (;;) {
    const page = await get('/v1/changes', query, signal)
    if (page.horizon && page.horizon.revision > past.horizon.revision) past.horizon = page.horizon
    for (const item of page.items) {
      if (item.revision > until) return operations
      const levels = item.topic.split('/')
      if (operations[0]?.first.revision !== item.revision) operations.unshift({ first: item, levels, written: 0, deleted: 0 })
      const [operation] = operations
      operation[item.deleted ? 'deleted' : 'written']++
      while (operation.levels.some((level, index) => level !== levels[index])) operation.levels.pop()
    }
    if (!page.more) return operations
    if (operations.length > RANGE_OPERATIONS_MAX) return undefined
    query.since = page.next
  }
}

/**
 * The latest operations up to `until`. The feed runs only forwards, so this reads ever earlier ranges of it.
 *
 * @type {(past: Past, where: string | undefined, until: number) => Promise<{ items: Operation[], next: string | null }>}
 */
async function latestOperations(past, where, until) {
  /** @type {Operation[]} */
  const items = []
  for (let span = 2 * ROWS; items.length <= ROWS && until > past.horizon.revision;) {
    // 0 is the horizon, even if that has moved meanwhile.
    const since = until - span > past.horizon.revision ? until - span : 0
    try {
      const found = await operationsIn(past, where, since, until)
      span = found ? span * 4 : Math.ceil(span / 8)
      if (found) until = since
      items.push(...(found ?? []))
    } catch (error) {
      const horizon = error instanceof Problem && error.body.horizon
      if (!horizon || horizon.revision <= past.horizon.revision) throw error
      past.horizon = horizon
    }
  }
  return { items: items.slice(0, ROWS), next: items[ROWS] ? String(items[ROWS].first.revision) : null }
}

/** @type {(past: Past, onlyDeletions?: boolean) => HTMLElement} */
export function changesOf(past, onlyDeletions) {
  /** @param {Operation} operation */
  function topics({ first, levels, written, deleted }) {
    if (written + deleted === 1) return h('a', { href: href('history', first.topic) }, first.topic)
    const before = href('history', levels.join('/'), { show: 'tree', revision: String(first.revision - 1) })
    return h('a', { href: before, title: 'The tree before this change' }, [...levels, '…'].join('/'))
  }
  /** @param {Operation} operation */
  function effect({ first, written, deleted }) {
    if (written + deleted === 1) return changeOf(first)
    return [
      written > 0 && badge('plain', `${counted(written, 'topic')} written`),
      deleted > 0 && badge('bad', `${counted(deleted, 'topic')} ${first.expired ? 'expired' : 'deleted'}`),
    ]
  }
  const opened = past.horizon
  return morePages(
    (cursor) => latestOperations(past, onlyDeletions ? NO_VALUES : undefined, Number(cursor ?? past.revision)),
    (operations) => [
      table(
        operations,
        [
          ['Time', ({ first }) => dateTime(first.committed_at)],
          ['Topics', topics, 'mono'],
          ['Change', effect, 'mono clip third'],
          ['Written by', ({ first }) => writerOf(first)],
          ['Revision', ({ first }) => first.revision, 'number'],
          ['Actions', (operation) => undoButton(filterOf(operation), operation.first), 'controls'],
        ],
        empty(`No ${onlyDeletions ? 'deletions' : 'changes'} since ${dateTime(past.horizon.time)}`),
      ),
      past.horizon.revision > opened.revision && trimmedNote(past.horizon),
    ],
  )
}

/**
 * The smallest branch with all topics of an operation. An undo needs rights for its whole filter, and compares all topics in it.
 *
 * @param {Operation} operation
 */
const filterOf = ({ first, levels, written, deleted }) => (written + deleted === 1 ? first.topic : [...levels, '#'].join('/'))

/** @type {(filter: string, change: Api['ChangeItem']) => Content} */
export const undoButton = (filter, { revision, late, expired }) =>
  !late &&
  !expired &&
  button('Undo…', () => previewRevert('Undo', { filter, to: revision - 1, unchanged_since: revision }), WRITES)

/**
 * Continues a revert or its dry run to the end. Returns the first answer, with the counts of all.
 *
 * @param {Api['RevertRequest']} request
 */
async function revert(request) {
  /** @param {Api['RevertRequest']} body */
  const post = (body) => send('post', '/v1/history/revert', {}, { body, isIdempotent: true })
  const total = await post(request)
  for (let answer = total; answer.more;) {
    answer = await post({ unchanged_since: total.revision, ...request, after: answer.after })
    for (const count of /** @type {const} */ (['written', 'deleted', 'kept', 'expired'])) total[count] += answer[count]
  }
  return total
}

/** @type {(answer: Api['RevertAnswer'], verbs: string[]) => string} */
function summary({ written, deleted, kept, expired }, [restore, remove, keep, omit]) {
  const sentences = [
    written && `${restore} ${counted(written, 'topic')}.`,
    deleted && `${remove} ${counted(deleted, 'topic')}.`,
    kept && `${keep} ${counted(kept, 'topic')} that changed later.`,
    expired && `${omit} ${counted(expired, 'value')} that would have expired.`,
  ]
  return sentences.filter(Boolean).join(' ') || 'The topics already have these values.'
}

/** @type {(verb: 'Undo' | 'Revert', request: Api['RevertRequest']) => Promise<unknown>} */
export async function previewRevert(verb, request) {
  const plan = await revert({ ...request, dry_run: true })
  const { topics = [], revision } = plan
  const effect = h('p', '', summary(plan, ['Restores', 'Deletes', 'Keeps', 'Omits']))
  if (!topics.length) return inform(`Nothing to ${verb.toLowerCase()}`, effect)
  const unlisted = plan.written + plan.deleted - topics.length
  const remark =
    'Subscribers receive these changes. A topic that changes after this preview is kept, as is presence that the cluster writes.'
  const changes = table(topics, [
    ['Topic', ({ topic }) => topic, 'mono'],
    ['Now', ({ now }) => now ?? badge('plain', 'absent'), 'mono'],
    ['Afterwards', ({ then }) => then ?? badge('bad', 'deleted'), 'mono'],
  ])
  const content = [
    effect,
    h('p', 'muted', remark, plan.partial && ' Topics without a history stay as they are.'),
    changes,
    unlisted > 0 && h('p', 'muted', `… and ${number(unlisted)} more`),
  ]
  async function run() {
    const done = await revert({ ...request, unchanged_since: revision })
    notify(done.kept ? 'warn' : 'good', summary(done, ['Restored', 'Deleted', 'Kept', 'Omitted']))
    emit('deleted')
  }
  const subject = request.filter === '#' ? 'all topics' : request.filter
  const question = verb === 'Undo' ? `Undo revision ${revision} in ${subject}?` : `Revert ${subject} to revision ${plan.to}?`
  return ask(question, content, submit(verb, { ...WRITES, class: 'danger' }), run, { isWide: true })
}
