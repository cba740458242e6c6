// Listeners, conditions and streams.

/** @template Events */
export class Emitter {
  /** @type {{ [E in keyof Events]?: Set<(detail: Events[E]) => void> }} */
  #listeners = {}
  #known

  /** @param {{ names: string[], warn: (text: string) => void }} [known] for the events that a program names */
  constructor(known) {
    this.#known = known
    // Vue would wrap the object in a proxy, which has no access to private fields.
    Object.defineProperty(this, '__v_skip', { value: true })
  }

  /** @type {<E extends keyof Events>(event: E, listener: (detail: Events[E]) => void) => () => void} */
  on(event, listener) {
    if (this.#known?.names.includes(String(event)) === false) {
      this.#known.warn(`${String(event)} is not an event: use ${this.#known.names.join(', ')}`)
    }
    const listeners = (this.#listeners[event] ??= new Set()).add(listener)
    return () => listeners.delete(listener)
  }

  /** @type {<E extends keyof Events>(event: E, detail: Events[E]) => boolean} whether it has a listener */
  emit(event, detail) {
    const listeners = [...(this.#listeners[event] ?? [])]
    for (const listener of listeners) {
      try {
        listener(detail)
      } catch (error) {
        // Uncaught as usual, but without leaving a change half applied.
        queueMicrotask(() => {
          throw error
        })
      }
    }
    return listeners.length > 0
  }

  /**
   * Resolves when `isDone`, which is checked now and at each `event`.
   *
   * @type {(event: keyof Events, isDone: () => unknown) => Promise<void>}
   */
  until(event, isDone) {
    return new Promise((resolve) => {
      if (isDone()) return resolve()
      const stop = this.on(event, () => isDone() && resolve(stop()))
    })
  }
}

/** @typedef {{ moved: void }} StreamEvents */

/**
 * Buffers items from its creation on.
 *
 * @template T
 * @extends {Emitter<StreamEvents>}
 */
export class Stream extends Emitter {
  /** @type {Map<unknown, T>} */
  items = new Map()
  /** @type {Iterator<[unknown, T]> | undefined} never exhausted, so it also visits the items that are added later */
  #oldest
  /** @type {{ error?: Error } | undefined} */
  #ended
  #release

  /** @param {() => void} release */
  constructor(release) {
    super()
    this.#release = release
  }

  /** @type {(item: T, key?: unknown) => void} replaces an unread item with the same key */
  push(item, key = item) {
    // An idle iterator would keep all former tables of the map in memory.
    if (this.items.delete(key)) this.#oldest = undefined
    this.items.set(key, item)
    this.emit('moved', undefined)
  }

  /** @param {Error} [error] thrown after the last item */
  end(error) {
    if (this.#ended) return
    this.#ended = { error }
    this.#release()
    this.emit('moved', undefined)
  }

  /** @returns {Promise<IteratorResult<T, undefined>>} */
  async next() {
    while (!this.items.size) {
      if (this.#ended?.error) throw this.#ended.error
      if (this.#ended) return { done: true, value: undefined }
      await this.until('moved', () => this.items.size || this.#ended)
    }
    const [key, value] = /** @type {[unknown, T]} */ ((this.#oldest ??= this.items.entries()).next().value)
    this.items.delete(key)
    return { done: false, value }
  }

  return() {
    this.items.clear()
    this.end()
    this.#ended = {}
    return this.next()
  }

  [Symbol.asyncIterator]() {
    return this
  }
}
