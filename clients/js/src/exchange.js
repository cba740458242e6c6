// A request that a node answers itself, at a topic below `$db`.

import { NotAllowed, OutcomeUnknown, refusalOf, Refused, Unavailable } from './errors.js'
import { randomName } from './link.js'
import { attemptOn, obstacleTo } from './resend.js'
import { REPLIES } from './topics.js'

/** @import { CallOptions } from '../index.js' */
/** @import { Session } from './connection.js' */
/** @import { Link } from './link.js' */

/** @type {Record<number, typeof Unavailable>} by the status of a problem */
const ERRORS = { 401: NotAllowed, 403: NotAllowed, 429: Unavailable, 503: Unavailable, 504: Unavailable }
/** Room in a packet for the topics and properties, bytes. */
const OVERHEAD_BYTES = 1400

/**
 * Sends `body`, again on each new connection, and returns the answer. A transaction has a key, so it runs once.
 *
 * @type {(link: Link, topic: '$db/history' | '$db/txn', body: string, options: CallOptions) => Promise<string>}
 */
export async function exchange(link, topic, body, options) {
  options.signal?.throwIfAborted()
  const [id, writes] = [randomName(), topic === '$db/txn']
  const { size } = new Blob([body])
  // The node answers on the same connection, without a subscription.
  const responseTopic = REPLIES + id
  /** @type {(() => void)[]} */
  const stops = []
  /** @type {import('./resend.js').Attempt[]} those in which it may have run */
  const attempts = []
  const answered = new Promise((resolve, reject) => {
    /** @param {Session} session */
    function publish(session) {
      const properties = { responseTopic, ...(writes && { userProperties: { 'banyan-write-id': id } }) }
      attempts.push(attemptOn(session))
      link.upload(
        size,
        (client) => client.publish(topic, body, { qos: 1, properties }),
        (answer) => answer.code >= 0x80 && attempts.pop() && reject(refusalOf(topic, answer)),
      )
    }
    function send() {
      const { session, error } = link
      if (error) return reject(error)
      if (!session) return
      const obstacle = writes && obstacleTo(attempts[0], session)
      if (obstacle) return reject(new Refused(obstacle))
      if (size + OVERHEAD_BYTES > session.packetMax) {
        return reject(new Refused(`the request exceeds packet_bytes_max (${session.packetMax}): split it`))
      }
      publish(session)
    }
    stops.push(
      link.on('state', send),
      link.on('message', ({ topic, payload }) => topic === responseTopic && resolve(String(payload))),
    )
    send()
  })
  try {
    const text = await link.wait(answered, options, () => false)
    const { status, detail } = JSON.parse(text)
    if (!status) return text
    if (status !== 504) attempts.pop()
    throw new (ERRORS[status] ?? Refused)(detail)
  } catch (cause) {
    if (!writes || !attempts.length) throw cause
    throw new OutcomeUnknown(`the transaction may have run: ${Object(cause).message}`, { cause })
  } finally {
    stops.forEach((stop) => stop())
  }
}
