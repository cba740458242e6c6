// Deleting, in three steps: copy the records, delete those that have not changed since, and offer to undo it from the copy.

import { get, getRecord, hasStatus, send } from '../net/api.js'
import { Copy, pagesOf } from '../net/lists.js'
import { ask, STAY } from '../ui/dialog.js'
import { h, render } from '../ui/dom.js'
import { submit } from '../ui/form.js'
import { bytes, counted, number } from '../ui/format.js'
import { button, notify, WRITES } from '../ui/widgets.js'
import { names, offerUndo } from './undo.js'

/** @import { Deletion } from './undo.js' */

const NAMES_SHOWN = 20
/** A larger copy is offered as a file before anything is deleted, bytes. */
const LARGE_COPY = 20 * 1024 * 1024
/** Leaves two of the browser's six connections to the rest of the page. */
const PARALLEL_REQUESTS = 4

/**
 * @typedef {object} Plan
 * @property {string} subject names the deletion afterwards
 * @property {number} count
 * @property {string[]} first the topics that the user is shown
 * @property {(signal: AbortSignal, progress: (count: number) => void) => Promise<Copy>} copy
 * @property {(deletion: Deletion, signal: AbortSignal, progress: () => void) => Promise<void>} remove
 */

/**
 * Runs `action` for all items, a few at a time. After a failure, it waits for those that have begun.
 *
 * @type {<T>(items: T[], action: (item: T) => Promise<void>) => Promise<void>}
 */
async function forAll(items, action) {
  for (let at = 0; at < items.length; at += PARALLEL_REQUESTS) {
    const running = items.slice(at, at + PARALLEL_REQUESTS).map(action)
    await Promise.allSettled(running)
    await Promise.all(running)
  }
}

/** @param {string} filter */
export async function removeFilter(filter) {
  const [{ count }, { items }] = await Promise.all([
    get('/v1/topics', { filter, count: true }),
    get('/v1/topics', { filter, values: false, limit: NAMES_SHOWN }),
  ])
  if (!count) return void notify('plain', `No topic matches ${filter}.`)
  confirmPlan({
    subject: filter,
    count,
    first: items.map(({ topic }) => topic),
    copy: (signal, progress) => Copy.of({ filter }, signal, progress),
    async remove(deletion, signal, progress) {
      let revision = 0
      for (let more = true; more; progress()) {
        signal.throwIfAborted()
        const query = { filter, unchanged_since: deletion.copy.revision }
        const answer = /** @type {Api['DeleteFilterAnswer']} */ (await send('delete', '/v1/topics', query))
        deletion.count += answer.deleted
        revision = answer.revision
        more = answer.more
      }
      // Without a quorum, the list could be of a node that still has the deleted topics.
      const remaining = pagesOf({ filter, values: false, at_least: revision })
      for await (const page of remaining) for (const { topic } of page.items) deletion.kept.add(topic)
    },
  })
}

/**
 * @param {string[]} topics
 * @param {number} [unchangedSince] keeps the topics that were written after this revision
 */
export function removeTopics(topics, unchangedSince = Infinity) {
  confirmPlan({
    subject: topics[0] + (topics.length > 1 ? ' and others' : ''),
    count: topics.length,
    first: topics.slice(0, NAMES_SHOWN),
    async copy(signal, progress) {
      const copy = new Copy()
      for (let at = 0; at < topics.length; at += 64) {
        /** @type {(Api['Record'] | null)[]} */
        const records = []
        await forAll(topics.slice(at, at + 64), async (topic) => void records.push(await getRecord(topic, signal)))
        copy.add(records.filter((record) => record !== null))
        progress(copy.count)
      }
      return copy
    },
    async remove(deletion, signal, progress) {
      deletion.untried = new Set(topics)
      for await (const records of deletion.copy.parts()) {
        await forAll(records, async (record) => {
          signal.throwIfAborted()
          deletion.untried?.delete(record.topic)
          if (record.revision <= unchangedSince && (await removeRecord(record))) deletion.count++
          else deletion.kept.add(record.topic)
          progress()
        })
      }
    },
  })
}

/** @param {Api['Record']} record */
async function removeRecord(record) {
  try {
    return (await send('delete', '/v1/topics', { topic: record.topic }, { headers: { 'If-Match': `"${record.revision}"` } }))
      .deleted
  } catch (error) {
    if (hasStatus(error, 404, 412)) return false
    throw error
  }
}

/** @type {(copy: Copy, announced: number) => Content} */
function warningOf(copy, announced) {
  const sentences = [
    copy.count > announced && `Topics were added meanwhile: there are now ${number(copy.count)}. `,
    copy.bytes > LARGE_COPY && `The copy has ${bytes(copy.bytes)}. Save it first: “banyanctl import --overwrite” restores it. `,
  ]
  const save = button('Save the copy', () => copy.download())
  return (
    sentences.some(Boolean) &&
    h('div', { class: 'note warn', role: 'alert' }, h('span', '', sentences, 'Press Delete again to go on.'), save)
  )
}

/** @param {Plan} plan */
function confirmPlan(plan) {
  const closed = new AbortController()
  const status = h('div', 'contents')
  /** @type {(verb: string, count: number) => void} */
  const progress = (verb, count) => render(status, h('p', 'note plain', `${verb} ${number(count)} of ${number(plan.count)}…`))
  /** @type {Copy | undefined} a copy that needs a second confirmation */
  let offered

  async function run() {
    const copy = offered ?? (await plan.copy(closed.signal, (count) => progress('Copied', count)))
    const warning = !offered && warningOf(copy, plan.count)
    if (warning) {
      offered = copy
      render(status, warning)
      return STAY
    }
    const deletion = { subject: plan.subject, copy, count: 0, kept: new Set() }
    try {
      await plan.remove(deletion, closed.signal, () => progress('Deleted', deletion.count))
    } catch (error) {
      render(status)
      if (deletion.count || hasStatus(error, 504)) offerUndo(deletion, false)
      throw error
    }
    dialog.close()
    offerUndo(deletion, true)
  }

  const promise = [
    'A topic that changes meanwhile is kept. Until you close the page, Undo can restore the values. ',
    'It cannot restore attachments or conflicting versions of synced documents.',
  ]
  const content = [names(plan.first, plan.count), h('p', 'muted', promise), status]
  const dialog = ask(
    `Delete ${counted(plan.count, 'topic')}?`,
    content,
    submit('Delete', { ...WRITES, class: 'danger', autofocus: true }),
    run,
  )
  dialog.addEventListener('close', () => closed.abort())
}
