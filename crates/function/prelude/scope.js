// Adds CouchDB's helpers, removes built-ins with hidden state, and returns the internals that the Rust code uses.
(/** @type {Function} */ observeException, /** @type {string} */ fileName) => {
  Object.assign(globalThis, {
    isArray: Array.isArray,
    sum: (/** @type {number[]} */ values) => values.reduce((total, value) => total + value, 0),
    toJSON: (/** @type {unknown} */ value) => JSON.stringify(value),
  })
  Math.random = () => {
    throw new TypeError('a function has no randomness: derive the value from the record')
  }

  const setObserver = Object.getOwnPropertyDescriptor(Error, 'prepareStackTrace')?.set
  const internals = {
    /** @type {() => Function} Evaluates the user's text; set after compilation. */
    factory: () => () => {},
    /** @type {unknown} The latest exception of the current record. */
    thrown: undefined,
    internalError: Reflect.get(globalThis, 'InternalError').prototype,
    /** @param {Function | undefined} value */
    set observer(value) {
      setObserver?.call(Error, value)
    },
    line: 0,
    column: 0,
    /**
     * Sets `line` and `column` to the innermost call site in the user's text.
     * @param {{getFileName(): string, getLineNumber(): number, getColumnNumber(): number}[] | null} sites
     */
    set callSites(sites) {
      const site = sites?.find(site => site.getFileName() === fileName)
      this.line = site?.getLineNumber() ?? 0
      this.column = site?.getColumnNumber() ?? 0
    },
    sourceOf: (/** @type {Function} */ value) => Function.prototype.toString.call(value),
    /** @type {(doc: any, topic: string, timestamp: number, publisher: string, type?: string | null) => void} */
    map: (doc, topic, timestamp, publisher, type = null) => {
      const { factory } = internals
      internals.thrown = undefined
      if (typeof doc === 'object' && doc !== null && doc._id === undefined && !Array.isArray(doc)) doc._id = topic
      factory()(doc, { topic, levels: topic.split('/'), timestamp, publisher, content_type: type })
    },
  }
  internals.observer = observeException

  // The setters of these two would still work on a frozen object.
  for (const name of ['prepareStackTrace', 'stackTraceLimit']) Reflect.deleteProperty(Error, name)
  for (const name of ['AsyncDisposableStack', 'Atomics', 'Promise', 'SharedArrayBuffer', 'queueMicrotask']) {
    Reflect.deleteProperty(globalThis, name)
  }
  return internals
}
