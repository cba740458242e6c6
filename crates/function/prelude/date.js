// Replaces Date with one that has no clock and whose local time is UTC.
{
  const Native = Date
  const { prototype, UTC } = Native
  const ISO = /^(?:[+-]\d\d)?\d{4}(?:-\d\d){0,2}(?:T[\d:.,]+(Z|[+-][\d:]+)?)?$/

  const now = () => {
    throw new TypeError('a function has no clock: use new Date(meta.timestamp / 1000)')
  }

  /** @param {unknown} value */
  const parse = value => {
    const text = `${value}`
    const iso = ISO.exec(text)
    // In other formats the last zone counts, so a leading one is a default.
    return Native.parse(iso ? (iso[1] ? text : `${text}Z`) : `GMT ${text}`)
  }

  /** @param {any} value */
  const timeOf = value => {
    const primitive = Object(value) === value ? prototype[Symbol.toPrimitive].call(value, 'number') : value
    return typeof primitive === 'string' ? parse(primitive) : primitive
  }

  /** @param {unknown[]} values */
  const UtcDate = function Date(...values) {
    if (!new.target || values.length === 0) now()
    const time = values.length === 1 ? timeOf(values[0]) : Reflect.apply(UTC, null, values)
    return Reflect.construct(Native, [time], new.target)
  }

  for (const name of Object.getOwnPropertyNames(prototype)) {
    if (name.startsWith('etUTC', 1)) Reflect.set(prototype, name.replace('UTC', ''), Reflect.get(prototype, name))
  }
  const layouts = { String: '$1 $3 $2 $4 $5+0000', DateString: '$1 $3 $2 $4', TimeString: '$5+0000' }
  for (const [name, layout] of Object.entries(layouts)) {
    /** @this {Date} */
    const format = function () {
      return this.toUTCString().replace(/(\w+), (\d+) (\w+) (\S+) (.+)/, layout)
    }
    Object.assign(prototype, { [`to${name}`]: format, [`toLocale${name}`]: format })
  }
  Reflect.deleteProperty(prototype, 'getYear')
  Reflect.deleteProperty(prototype, 'setYear')
  Object.assign(prototype, { constructor: UtcDate, getTimezoneOffset: () => 0 })
  Reflect.set(globalThis, 'Date', Object.assign(UtcDate, { prototype, now, parse, UTC }))
}
