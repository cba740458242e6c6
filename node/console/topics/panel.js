// The selected topic: its record, and what can be done with it.

import { getRecord } from '../net/api.js'
import { link } from '../net/link.js'
import { h, render } from '../ui/dom.js'
import * as format from '../ui/format.js'
import { code, payloadOf, propertiesOf } from '../ui/message.js'
import { button, copyText, empty, failure, loading, menu, WRITES } from '../ui/widgets.js'
import { remember, valuesSeen } from './live.js'

/** The modules that the first screen does not need. */
export const LATER = {
  edit: () => import('./edit.js'),
  plot: () => import('./plot.js'),
  remove: () => import('./remove.js'),
  seen: () => import('./seen.js'),
  undo: () => import('./undo.js'),
}

/** @type {(text: string) => string} one word for a shell */
function quoted(text) {
  if (!/\p{Cc}/u.test(text)) return `'${text.replaceAll("'", "'\\''")}'`
  // A terminal would act on pasted control characters.
  return `$'${text.replace(/[\p{Cc}'\\]/gu, (each) => `\\u${each.charCodeAt(0).toString(16).padStart(4, '0')}`)}'`
}

/** The beginnings of commands that reach the node of the page. */
export function commands() {
  const { hostname, protocol } = new URL(link.base)
  const [, port = protocol === 'https:' ? '8883' : '1883'] = /:(\d+)$/.exec(link.mqttAddress) ?? []
  const isSignedIn = Boolean(link.me?.user)
  return {
    curl: `curl${isSignedIn ? ' -H "Authorization: Bearer $TOKEN"' : ''}`,
    mqtt: `-h ${hostname.replace(/[[\]]/g, '')} -p ${port}${isSignedIn ? ' -u "$TOKEN"' : ''}`,
  }
}

export class Panel {
  element = h('section', { class: 'panel stack', 'aria-label': 'Selected topic', tabindex: -1 })
  topic = ''
  /** @type {Api['Record'] | null | undefined} `undefined` until it is read */
  record
  /** @type {import('./tree.js').Entry | undefined} */
  entry
  /** @type {unknown} */
  error
  #readCount = 0

  /** @param {string} topic */
  select(topic) {
    this.topic = topic
    this.record = this.entry = this.error = undefined
    this.draw()
    return this.read()
  }

  async read() {
    const count = ++this.#readCount
    if (!this.topic) return
    const result = await getRecord(this.topic).then(
      (record) => ({ record, error: undefined }),
      (error) => ({ record: null, error }),
    )
    if (count !== this.#readCount) return
    Object.assign(this, result)
    if (this.record) remember(this.record)
    this.draw()
  }

  /** @param {Api['ChangeItem']} [change] of its topic */
  async follow(change) {
    if (change && change.revision !== this.record?.revision) {
      // The feed has only the beginning of a payload, and nothing about conflicts.
      if (change.deleted || change.truncated || !this.record || this.record.conflicts) return this.read()
      this.record = change
    }
    this.draw()
  }

  draw() {
    const { topic, record, entry } = this
    if (!topic)
      return render(
        this.element,
        empty(
          'Select a topic',
          'Each topic holds its latest value. Select one to see its record, to edit it, or to chart how it changes.',
        ),
      )
    const beneath = entry?.isBranch && entry.count && format.atLeast(entry.count.topics, entry.count.isPartial)
    const { curl, mqtt } = commands()
    const filter = record ? topic : `${topic}/#`
    const url = `${link.base}v1/topics?${record ? 'topic' : 'filter'}=${encodeURIComponent(filter).replaceAll('%2F', '/')}`
    const lines = { curl: `${curl} ${quoted(url)}`, mosquitto_sub: `mosquitto_sub ${mqtt} -v -t ${quoted(filter)}` }
    render(
      this.element,
      h('a', { class: 'back', href: '#/topics' }, '← All topics'),
      h('h1', 'mono', topic),
      h('div', 'row', !topic.startsWith('$') && this.#actions(), this.#copyMenu(lines)),
      failure(this.error),
      record === undefined && loading(),
      record === null &&
        !this.error &&
        h('p', 'muted', 'This topic holds no value.', beneath && ` Topics beneath it: ${beneath}.`),
      record && payloadOf(record),
      record && propertiesOf(record),
      record && this.#seen(),
      h('div', 'heading part', h('h2', '', entry?.isBranch ? 'This branch' : 'Messages'), this.#links()),
      h(
        'div',
        'stack part',
        h('h2', '', 'From a terminal'),
        Object.values(lines).map((line) => code(line)),
      ),
    )
  }

  #actions() {
    const { topic, record } = this
    return [
      button(record ? 'Edit' : 'Set value', async () => (await LATER.edit()).edit(topic), { ...WRITES, class: 'primary' }),
      record && button('Delete', async () => (await LATER.remove()).removeTopics([topic]), WRITES),
      button('Publish event', async () => (await LATER.edit()).publish(topic), WRITES),
    ]
  }

  /** @param {Record<string, string>} lines */
  #copyMenu(lines) {
    const { topic, record } = this
    const texts = { Topic: topic, Value: record?.payload, 'Value as base64': record?.payload_base64, ...lines }
    return menu(
      'Copy',
      Object.entries(texts).map(
        ([label, text]) => text && button(label, () => copyText(text), { class: 'quiet', popovertarget: 'menu-Copy' }),
      ),
    )
  }

  #seen() {
    const { topic } = this
    const count = valuesSeen(topic).length
    const attributes = { 'data-refusal': count < 2 && 'The value has not changed since the page was opened.' }
    const compare = button('Compare', async () => (await LATER.seen()).compare(topic), attributes)
    const chart = button('Chart', async () => (await LATER.plot()).plot(topic))
    return h('div', 'heading part', h('h2', '', `${format.counted(count, 'value')} seen`), h('div', 'row', compare, chart))
  }

  #links() {
    const isBranch = this.entry?.isBranch
    const filter = isBranch ? `${this.topic}/#` : this.topic
    const watch = h('a', { class: 'button', href: format.href('watch', '', { filter }) }, 'Watch')
    const table = h('a', { class: 'button', href: format.href('table', this.topic) }, 'Table')
    const search = h('a', { class: 'button', href: format.href('search', '', { filter }) }, 'Search')
    const remove = button('Delete…', async () => (await LATER.remove()).removeFilter(filter), WRITES)
    // A topic without a value may be a deleted branch.
    const past = format.href('history', this.topic, { show: this.record && !isBranch ? '' : 'changes' })
    const history = h('a', { class: 'button', href: past }, 'History')
    return h('div', 'row', watch, !filter.startsWith('$') && [history, isBranch && [table, search, remove]])
  }
}
