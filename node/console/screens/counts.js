// The counts of a sink, a group or a persistent session, and their dead letters.

import { ask } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { atLeast, counted, href, number } from '../ui/format.js'
import { button, notify, WRITES } from '../ui/widgets.js'

/** A node counts the stored dead letters up to this number. */
const LETTERS_MAX = 10_000
/** Each follows a number. A cause of a later version is shown by its name. */
const CAUSES = new Map([
  ['retention', 'waited beyond the limits of retention'],
  ['expired', 'expired before delivery'],
  ['late', 'had an older timestamp than the stored value'],
  ['qos0', 'had QoS 0 while no receiver was ready'],
  ['not-stored', 'had QoS 0 while the cluster could not store them'],
  ['too-large', 'exceeded the client’s maximum packet size'],
  ['refused', 'refused by the receiver'],
  ['not-authorized', 'had a topic that the client may no longer read'],
  ['unsubscribed', 'still waited when the client unsubscribed'],
  ['ended', 'still waited when the session or group ended'],
  ['displaced', 'still waited when another user took the client identifier'],
])

/**
 * @typedef {object} Letters the stored dead letters of a sink or of the groups of one name
 * @property {string} owner such as “the sink alerts”
 * @property {string} topic they are the topics beneath it
 * @property {number} count
 * @property {'admin' | 'operate'} needs the right to send them again
 * @property {string} [effect] of sending them again, if it is not the usual one
 * @property {(unchanged_since?: number) => Promise<Api['Retried']>} retry
 */

/** For a field that names the topic of dead letters. */
export const LETTERS_FIELD = { placeholder: 'dead-letters', hint: 'Letters beneath a former topic cannot be sent again.' }

/** @type {(counts: Api['Counts']) => number} */
export const droppedSum = ({ dropped }) => Object.values(dropped).reduce((sum, count) => sum + count, 0)

/** @type {(topic: string) => HTMLElement} */
export const lettersLink = (topic) => h('a', { class: 'mono', href: href('search', '', { filter: `${topic}/#` }) }, `${topic}/#`)

/**
 * Pairs for `facts`.
 *
 * @type {(counts: Api['Counts'], waiting?: Content, letters?: Letters) => [string, Content][]}
 */
export const countFacts = (counts, waiting, letters) => [
  ['Delivered', number(counts.delivered)],
  ['Waiting', waiting],
  ['Dead letters', (letters || counts.dead_letters > 0) && lettersOf(counts.dead_letters, letters)],
  ['Dropped', droppedOf(counts)],
]

/** @param {Api['Counts']} counts */
function droppedOf(counts) {
  const causes = Object.entries(counts.dropped).sort(([, a], [, b]) => b - a)
  return [
    number(droppedSum(counts)),
    causes.map(([cause, count]) => h('div', 'muted', `${number(count)} ${CAUSES.get(cause) ?? `with the cause ${cause}`}`)),
  ]
}

/** @type {(total: number, letters?: Letters) => Content} */
function lettersOf(total, letters) {
  if (!letters?.count) return [number(total), letters && total > 0 && ' in all, none stored']
  const { count, topic, needs } = letters
  return h(
    'div',
    'row',
    h('span', '', `${number(total)} in all, ${atLeast(count, count >= LETTERS_MAX)} stored at `, lettersLink(topic)),
    button('Send again…', () => sendAgain(letters), { ...WRITES, 'data-needs': needs }),
  )
}

/** @param {Letters} letters */
function sendAgain({ owner, effect, retry }) {
  const usual = 'Their messages are sent after those that wait now, to no other receiver. The letters are deleted.'
  ask(`Send the dead letters of ${owner} again?`, h('p', '', effect ?? usual), 'Send again', async () => {
    let answer = await retry()
    let { retried } = answer
    // With `unchanged_since`, a message that fails again is not taken a second time.
    while (answer.more) {
      answer = await retry(answer.unchanged_since)
      retried += answer.retried
    }
    const sent = `Sent ${counted(retried, 'dead letter')} again.`
    if (!answer.kept) return notify('good', sent)
    notify('warn', `${sent} Kept ${number(answer.kept)} that no filter of ${owner} matches.`)
  })
}
