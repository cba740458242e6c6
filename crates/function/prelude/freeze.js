// Freezes every object that two records can both reach.
{
  const { Iterator } = /** @type {any} */ (globalThis)
  /** @type {Set<any>} The global object, and an instance of each prototype that no property leads to. */
  const reachable = new Set([
    globalThis,
    function* () {},
    async function () {},
    async function* () {},
    (async () => {})(),
    [].values(),
    ''[Symbol.iterator](),
    ''.matchAll(/./g),
    new Map().values(),
    new Set().values(),
    Iterator.from({ next() {} }),
    Iterator.from([]).take(0),
    Iterator.concat?.(),
    Iterator.zip?.([]),
    Iterator.zipKeyed?.({}),
  ])

  /**
   * A frozen data property also forbids assignment on objects that inherit it, as in `counts['constructor'] = 1`.
   * An accessor permits it.
   * @param {object} prototype
   * @param {string[]} names
   */
  const keepOverridable = (prototype, names) => {
    for (const name of names) {
      const { value, writable } = Object.getOwnPropertyDescriptor(prototype, name) ?? {}
      if (!writable) continue
      reachable.add(value)
      Object.defineProperty(prototype, name, {
        get: () => value,
        set(own) {
          Object.defineProperty(this, name, { value: own, writable: true, enumerable: true, configurable: true })
        },
      })
    }
  }
  const errors = Object.getOwnPropertyNames(globalThis).filter(name => name.endsWith('Error'))
  for (const name of ['Object', ...errors]) {
    const { prototype } = Reflect.get(globalThis, name)
    keepOverridable(prototype, Object.getOwnPropertyNames(prototype))
  }
  for (const { prototype } of [Array, Date, Function]) keepOverridable(prototype, ['toString', 'toJSON'])

  // The loop also visits the values that it adds.
  for (const object of reachable) {
    if (Object(object) !== object) continue
    reachable.add(Object.getPrototypeOf(Object.freeze(object)))
    for (const key of Reflect.ownKeys(object)) {
      const { value, get, set } = Object.getOwnPropertyDescriptor(object, key) ?? {}
      if (get || set) reachable.add(get).add(set)
      else if (typeof value === 'object' || typeof value === 'function') reachable.add(value)
    }
  }
}
