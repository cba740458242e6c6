// Requests to services, and their answers.

import { within } from './deadline.js'
import { HandlerFailed, NoAnswer } from './errors.js'
import { randomName } from './link.js'
import { contentOf, PROBLEM, withValue } from './records.js'
import { checkTopic } from './topics.js'

/** @import { CallOptions, Message, ReplyOptions } from '../index.js' */
/** @import { Copy } from './copy.js' */
/** @import { Link } from './link.js' */
/** @import { Draft } from './records.js' */

export class Requests {
  #link
  #subscribe
  #publish
  #name = randomName()
  #count = 0
  /** @type {Map<string, Copy>} the subscription below each `replyTo` */
  #inboxes = new Map()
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

  /** @type {(draft: Draft, options: ReplyOptions) => Promise<Message<any>>} */
  async send(draft, { replyTo = 'replies', timeout = this.#link.timeout, signal }) {
    checkTopic(replyTo)
    const known = this.#inboxes.get(replyTo)
    const inbox = known && !known.error ? known : this.#subscribe(`${replyTo}/${this.#name}/+`)
    this.#inboxes.set(replyTo, inbox)
    await this.#link.wait(
      inbox.until('step', () => inbox.isCurrent || inbox.error),
      { timeout, signal },
    )
    if (inbox.error) throw inbox.error
    const responseTopic = `${replyTo}/${this.#name}/${++this.#count}`
    /** @type {Promise<Message<any> | undefined>} */
    const answered = new Promise((resolve) => this.#awaited.set(responseTopic, resolve))
    const failure = () =>
      new NoAnswer(`${draft.topic}: no answer within ${timeout} ms: check that a service runs, and may publish below ${replyTo}`)
    try {
      await this.#publish(
        { ...draft, extras: { responseTopic, correlationData: `${this.#name}:${this.#count}` } },
        { timeout, signal },
      )
      const answer = await within(answered, { timeout, signal, failure })
      if (!answer) throw new NoAnswer(`${draft.topic}: no answer: ${this.#link.error?.message}`)
      if (answer.contentType === PROBLEM) throw new HandlerFailed(draft.topic, Object(answer.value))
      return answer
    } finally {
      this.#awaited.delete(responseTopic)
    }
  }
}
