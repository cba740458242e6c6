// Requests to services, and their answers.

import { within } from './deadline.js'
import { HandlerFailed, NoAnswer } from './errors.js'
import { randomName } from './link.js'
import { contentOf, PROBLEM, withValue } from './records.js'
import { REPLIES } from './topics.js'

/** @import { CallOptions, Message } from '../index.js' */
/** @import { Copy } from './copy.js' */
/** @import { Link } from './link.js' */
/** @import { Draft } from './records.js' */

export class Requests {
  #link
  #subscribe
  #publish
  #name = randomName()
  /** @type {Copy | undefined} */
  #inbox
  /** @type {Map<string, (answer?: Message<any>) => void>} by response topic, so a service need not return the correlation data */
  #awaited = new Map()

  /**
   * @param {Link} link
   * @param {(filter: string) => Copy} subscribe
   * @param {(draft: Draft, options: CallOptions) => Promise<unknown>} publish
   */
  constructor(link, subscribe, publish) {
    this.#link = link
    this.#subscribe = subscribe
    this.#publish = publish
    link.on('message', (packet) => this.#awaited.get(packet.topic)?.(withValue(contentOf(packet))))
    link.on('state', () => link.error && this.#awaited.forEach((settle) => settle()))
  }

  /** @type {(draft: Draft, options: CallOptions) => Promise<Message<any>>} */
  async send(draft, { timeout = this.#link.timeout, signal }) {
    // The node narrows the wildcard to this client.
    if (!this.#inbox || this.#inbox.error) this.#inbox = this.#subscribe(`${REPLIES}+/${this.#name}/+`)
    const inbox = this.#inbox
    await this.#link.wait(
      inbox.until('step', () => inbox.isCurrent || inbox.error),
      { timeout, signal },
    )
    if (inbox.error) throw inbox.error
    // Random, so that a worker can answer only the requests that it has received.
    const correlationData = randomName()
    const responseTopic = `${this.#link.lastSession?.replyTopic}/${this.#name}/${correlationData}`
    /** @type {Promise<Message<any> | undefined>} */
    const answered = new Promise((resolve) => this.#awaited.set(responseTopic, resolve))
    const failure = () => new NoAnswer(`${draft.topic}: no answer within ${timeout} ms: check that a service runs`)
    try {
      await this.#publish({ ...draft, extras: { responseTopic, correlationData } }, { timeout, signal })
      const answer = await within(answered, { timeout, signal, failure })
      if (!answer) throw new NoAnswer(`${draft.topic}: no answer: ${this.#link.error?.message}`)
      if (answer.contentType === PROBLEM) throw new HandlerFailed(draft.topic, Object(answer.value))
      return answer
    } finally {
      this.#awaited.delete(responseTopic)
    }
  }
}
