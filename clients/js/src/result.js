// The result of a query or a view as its user sees it.

import { check } from './errors.js'
import { warnOfOptions } from './options.js'
import { Emitter, Stream } from './signals.js'
import { EMPTY } from './subscription.js'

/** @import { CallOptions, LiveState, Result, ResultEvents } from '../index.js' */
/** @import { Parts, Subscription } from './subscription.js' */

const CONTENT = /** @type {const} */ (['rows', 'groups', 'count', 'mismatched', 'doubts', 'after'])

/** @extends {Emitter<ResultEvents<any>>} */
export class LiveResult extends Emitter {
  /** @type {LiveState} */
  state = 'loading'
  /** @type {Error | undefined} */
  error
  current = EMPTY
  #parts
  #subscription
  #stop

  /**
   * @param {Parts} parts
   * @param {Subscription} subscription
   */
  constructor(parts, subscription) {
    super({ names: ['change', 'state'], warn: parts.warn })
    this.#parts = parts
    this.#subscription = subscription
    subscription.users++
    subscription.start()
    this.#stop = subscription.on('step', () => this.#refresh())
    // Later, so that the caller can add its listeners first.
    queueMicrotask(() => this.#refresh())
  }

  #refresh() {
    const { result, isCurrent, error } = this.#subscription
    if (this.state === 'closed') return
    if (error) {
      if (this.#parts.link.state !== 'closed') this.error = error
      return this.close()
    }
    if (!result) return
    const [former, formerState, state] = [this.current, this.state, /** @type {LiveState} */ (isCurrent ? 'live' : 'stale')]
    this.current = result
    this.state = state
    if (formerState === 'loading' || CONTENT.some((name) => result[name] !== former[name])) this.emit('change', result)
    // A listener may have closed it.
    if (state !== formerState && state === this.state) this.emit('state', state)
  }

  get rows() {
    return this.current.rows
  }

  get groups() {
    return this.current.groups
  }

  get count() {
    return this.current.count
  }

  get mismatched() {
    return this.current.mismatched
  }

  get doubts() {
    return this.current.doubts
  }

  get after() {
    return this.current.after
  }

  get revision() {
    return this.current.revision
  }

  /** @type {(promise: Promise<void>, options?: CallOptions) => Promise<void>} */
  async #wait(promise, options) {
    await this.#subscription.wait(promise, options)
    if (this.error) throw this.error
    check(this.state !== 'closed', 'the result is closed')
  }

  get ready() {
    return this.#wait(this.until('state', () => this.state !== 'loading'))
  }

  /** @param {CallOptions} [options] */
  sync(options) {
    warnOfOptions(options, ['timeout', 'signal'], this.#parts.warn)
    return this.#wait(this.#subscription.sync(), options)
  }

  changes() {
    /** @type {Stream<Result<any>>} */
    const stream = new Stream(this.on('change', (result) => stream.push(result, 'latest')))
    this.until('state', () => this.state === 'closed').then(() => stream.end(this.error))
    return stream
  }

  close() {
    if (this.state === 'closed') return
    this.state = 'closed'
    this.#stop()
    if (!--this.#subscription.users) this.#subscription.end()
    this.emit('state', this.state)
  }
}
