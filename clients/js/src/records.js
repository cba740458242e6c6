// Values as payloads, and messages as records.

import { check, Refused } from './errors.js'
import { Original, parseExactly } from './json.js'
import { checkTopic } from './topics.js'

/** @import { IPublishPacket } from 'mqtt' */
/** @import { Message, Properties, ServedMessage, TopicRecord, ValueOptions } from '../index.js' */

/** @typedef {Omit<Message, 'value' | 'text'>} Content */
/** @typedef {{ responseTopic?: string, correlationData?: any, payloadFormatIndicator?: boolean }} Extras further properties */
/**
 * A checked message to send. `deadline` is the cluster's time at which it expires, and replaces `expiresIn`.
 * With `neverExpires`, the default expiry of the subtree does not apply.
 *
 * @typedef {Content & { expiresIn?: number, deadline?: number, neverExpires?: boolean, extras?: Extras }} Draft
 */

export const VALUE_OPTIONS = ['expiresIn', 'contentType', 'properties']
/** The content type of an answer that is an error (RFC 9457). */
export const PROBLEM = 'application/problem+json'

/** The user properties of a value that a node adds or acts on. */
const RESERVED = /^(banyan-.*|revision|timestamp|publisher|reset(-revision)?|if-(revision|absent|present))$/
/** A node puts this before a writer's property that has such a name. */
const OWN = 'banyan-own-'
/** The key of a message in an ordered group. */
export const KEY = 'banyan-key'
/** The number of this delivery, if a group would take the message back; and the group's limit, if it has one. */
export const ATTEMPT = 'banyan-attempt'
const ATTEMPTS_MAX = 'banyan-max-attempts'
const USER = 'banyan-user'
const OF_WORKERS = ['banyan-cursor', 'banyan-time', 'banyan-publisher', USER, KEY, ATTEMPT, ATTEMPTS_MAX]
/** The limits of a node, less the properties that the library adds. A node disconnects a client that exceeds them. */
const PROPERTIES_MAX = 27
export const METADATA_BYTES_MAX = 15_000
const NO_PROPERTIES = Object.freeze({})
const HALF_CHARACTER = /\p{Cs}/u

const encoder = new TextEncoder()
const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** @type {(parts: unknown) => number} an upper bound */
export const sizeOf = (parts) => encoder.encode(JSON.stringify(parts)).length

/** @param {unknown} value */
export const isBytes = (value) => ArrayBuffer.isView(value) || value instanceof ArrayBuffer

/** @type {(value: unknown, original?: Original) => [payload: Uint8Array, contentType: string]} */
export function encode(value, original) {
  if (value === undefined) return [new Uint8Array(), 'application/json']
  if (typeof value === 'string' && !original) {
    check(!HALF_CHARACTER.test(value), 'the text contains half of a character: convert it with toWellFormed()')
    return [encoder.encode(value), 'text/plain']
  }
  if (ArrayBuffer.isView(value)) value = new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice().buffer
  if (value instanceof ArrayBuffer) return [new Uint8Array(value.slice(0)), 'application/octet-stream']
  try {
    original ??= new Original()
    return [encoder.encode(original.spell(value)), 'application/json']
  } catch (error) {
    const reason = error instanceof RangeError ? 'it contains itself, or is nested too deeply' : Object(error).message
    throw new Refused(`the value is not JSON, convert it first: ${reason}`)
  }
}

/** @type {(kind: 'put' | 'delete' | 'event', topic: string, value: unknown, options: ValueOptions, original?: Original) => Draft} */
export function draftOf(kind, topic, value, { expiresIn, contentType, properties = NO_PROPERTIES }, original) {
  checkTopic(topic)
  const [bytes, defaultType] = encode(value, original)
  check(bytes.length || kind !== 'put', `${topic}: a value cannot be empty: use null, or delete()`)
  check(expiresIn === undefined || (expiresIn > 0 && expiresIn <= 2 ** 32 - 1), 'expiresIn must be a positive number of seconds')
  if (bytes.length) contentType ??= defaultType
  const pairs = Object.entries(properties).flatMap(([name, values]) => [values].flat().map((value) => [name, value]))
  const texts = [contentType ?? '', ...pairs.flat()]
  for (const [name] of pairs) check(!RESERVED.test(name), `the property ${name} is reserved: use another name`)
  check(
    pairs.length <= PROPERTIES_MAX &&
      !(Symbol.iterator in Object(properties)) &&
      texts.every((text) => typeof text === 'string' && !/[\p{Cc}\p{Cs}]/u.test(text)) &&
      sizeOf(texts) < METADATA_BYTES_MAX,
    `properties must be an object of at most ${PROPERTIES_MAX} strings and 15 kB, without control characters and halves of characters`,
  )
  return {
    topic,
    bytes,
    contentType,
    properties: JSON.parse(JSON.stringify(properties)),
    expiresIn,
  }
}

/** @type {(content: Content) => unknown} */
export function decode({ bytes, contentType = '' }) {
  if (contentType && !/json|^text\/|urlencoded/i.test(contentType)) return bytes
  let text
  try {
    text = strictDecoder.decode(bytes)
    return /^text\//i.test(contentType) ? text : parseExactly(text, JSON.parse(text))
  } catch {
    return text ?? bytes
  }
}

class Readable {
  get text() {
    return new TextDecoder().decode(/** @type {Content} */ (/** @type {unknown} */ (this)).bytes)
  }
}

/** @type {<F extends Content>(fields: F) => F & Message<any>} */
export const withValue = (fields) => Object.assign(new Readable(), fields, { value: decode(fields) })

/**
 * A node appends its annotations to the properties of the writer.
 *
 * @type {(packet: IPublishPacket, name: string) => string | undefined}
 */
export function annotation(packet, name) {
  const values = packet.properties?.userProperties?.[name]
  return Array.isArray(values) ? values.at(-1) : values
}

/** @type {(packet: IPublishPacket) => Content} */
export function contentOf({ topic, payload, retain, properties: { contentType, userProperties = {} } = {} }) {
  /** @type {Properties} */
  let properties = NO_PROPERTIES
  for (const name in userProperties) {
    const isOfNode = retain ? RESERVED.test(name) : OF_WORKERS.includes(name)
    if (!isOfNode) properties = { ...properties, [name]: userProperties[name] }
  }
  // The payload is a part of a larger buffer, which it would keep in memory.
  return { topic, bytes: new Uint8Array(/** @type {Buffer} */ (payload)), contentType, properties }
}

/**
 * For the connection of a worker, with Retain As Published. `retries` counts the worker's own repetitions.
 *
 * @type {(packet: IPublishPacket, retries: number) => ServedMessage<any>}
 */
export function servedOf(packet, retries) {
  const content = contentOf(packet)
  const [cursor, time, publisher, user] = OF_WORKERS.map((name) => annotation(packet, name))
  const timestamp = time ? new Date(Math.round(Number(time) * 1000)) : undefined
  /** @type {ServedMessage['kind']} */
  const kind = !packet.retain ? 'event' : content.bytes.length ? 'value' : 'deletion'
  const attempt = Number(annotation(packet, ATTEMPT) ?? 1) + retries
  return withValue({ ...content, kind, cursor, timestamp, publisher, user, attempt })
}

/** @type {(packet: IPublishPacket) => TopicRecord | undefined} `undefined` for a deletion */
export function recordOf(packet) {
  if (!packet.payload.length) return undefined
  const expiresIn = packet.properties?.messageExpiryInterval
  const record = Object.assign(withValue(contentOf(packet)), {
    revision: Number(annotation(packet, 'revision')),
    timestamp: new Date(Math.round(Number(annotation(packet, 'timestamp')) * 1000)),
    expiresAt: expiresIn === undefined ? undefined : new Date(Date.now() + expiresIn * 1000),
    publisher: annotation(packet, 'publisher'),
    user: annotation(packet, USER),
    pending: false,
  })
  noteExtras(record, packet)
  return record
}

/** @type {WeakMap<TopicRecord, Extras & { shadowed: Properties }>} only of records that have some */
const extras = new WeakMap()

/**
 * The properties that a record does not show. `shadowed` has the writer's own ones that have reserved names.
 *
 * @type {(record: TopicRecord) => Extras & { shadowed?: Properties }}
 */
export const extrasOf = (record) => extras.get(record) ?? {}

/** @type {(record: TopicRecord, packet: IPublishPacket) => void} */
function noteExtras(
  record,
  { properties: { responseTopic, correlationData, payloadFormatIndicator, userProperties = {} } = {} },
) {
  const own = Object.keys(userProperties).filter((name) => name.startsWith(OWN) && RESERVED.test(name.slice(OWN.length)))
  if (!(responseTopic || correlationData || payloadFormatIndicator || own.length)) return
  extras.set(record, {
    payloadFormatIndicator,
    ...(responseTopic && { responseTopic }),
    ...(correlationData && { correlationData: Object(correlationData.constructor).from(correlationData) }),
    shadowed: Object.fromEntries(own.map((name) => [name.slice(OWN.length), userProperties[name]])),
  })
}

/**
 * Revisions alone would do within one cluster.
 *
 * @type {(one?: TopicRecord, other?: TopicRecord) => boolean}
 */
export const isSame = (one, other) =>
  one && other
    ? one.revision === other.revision &&
      +one.timestamp === +other.timestamp &&
      one.bytes.length === other.bytes.length &&
      one.bytes.every((byte, index) => byte === other.bytes[index])
    : one === other
