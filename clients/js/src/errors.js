// The errors. Their names are spelled out, because bundlers rename classes.

export class BanyanError extends Error {}

export class ConditionFailed extends BanyanError {
  name = 'ConditionFailed'
  currentRevision = Number(/\d+$/.exec(this.message))
}

export class NotAllowed extends BanyanError {
  name = 'NotAllowed'
}

export class Refused extends BanyanError {
  name = 'Refused'
  reason = this.message
}

export class Unavailable extends BanyanError {
  name = 'Unavailable'
}

export class OutcomeUnknown extends BanyanError {
  name = 'OutcomeUnknown'
}

export class Superseded extends BanyanError {
  name = 'Superseded'
}

export class PartialResult extends BanyanError {
  name = 'PartialResult'
}

export class NoAnswer extends OutcomeUnknown {
  name = 'NoAnswer'
}

export class HandlerFailed extends BanyanError {
  name = 'HandlerFailed'

  /**
   * @param {string} topic
   * @param {{ title?: string, detail?: string }} problem
   */
  constructor(topic, { title = 'Error', detail = '' }) {
    super(`${topic}: ${title}: ${detail}`)
    this.title = title
    this.detail = detail
  }
}

/** Reason codes of MQTT. */
export const IMPLEMENTATION_SPECIFIC = 0x83
const NOT_AUTHORIZED = 0x87
export const QUOTA_EXCEEDED = 0x97

/** @type {(topic: string, answer: import('./connection.js').Answer) => BanyanError} */
export function refusalOf(topic, { code, reason }) {
  const Kind = code === NOT_AUTHORIZED ? NotAllowed : reason.startsWith('condition-failed') ? ConditionFailed : Refused
  return Object.assign(new Kind(`${topic}: ${reason}`), { code })
}

/** @type {(condition: unknown, message: string) => asserts condition} */
export function check(condition, message) {
  if (!condition) throw new Refused(message)
}
