// The payload and the properties of a record or message.

import { hasRight } from '../net/link.js'
import { h } from './dom.js'
import * as format from './format.js'
import { facts } from './widgets.js'

/** Longer payloads are cut, since their layout would stall the page; characters. */
export const SHOWN_MAX = 32_768
/** Longer JSON has no colours, each of which takes an element; characters. */
const COLOURED_MAX = 4096
const HEX_BYTES_MAX = 512
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g
/** By their first bytes, whatever the content type claims. SVG is absent, because it can contain scripts. */
const IMAGES = Object.entries({ png: /^\x89PNG/, jpeg: /^\xff\xd8\xff/, gif: /^GIF8[79]a/, webp: /^RIFF.{4}WEBP/s })

/** @typedef {Pick<Api['Record'], 'payload' | 'payload_base64' | 'size' | 'truncated'>} Payload */

/** @type {(text: string) => unknown} `undefined` if it is not JSON */
export function parseJson(text) {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/**
 * Indents JSON, and returns other text as it is. It moves only white space, so numbers keep every digit.
 *
 * @param {string} text
 */
export function indent(text) {
  if (text.length > SHOWN_MAX || parseJson(text) === undefined) return text
  let depth = 0
  const line = (step = 0) => `\n${'  '.repeat(Math.min((depth += step), 16))}`
  const tokens = (text.match(JSON_TOKEN) ?? []).map((token) => {
    if (token === '{' || token === '[') return token + line(1)
    if (token === '}' || token === ']') return line(-1) + token
    return token === ',' ? token + line() : token === ':' ? ': ' : token
  })
  return tokens.join('')
}

/** @type {(message: Payload) => number} bytes */
export const sizeOf = ({ size, payload, payload_base64 }) =>
  size ?? (payload_base64 ? atob(payload_base64).length : new TextEncoder().encode(payload ?? '').length)

/** @type {(message: Payload) => Content} */
export function oneLine(message) {
  if (message.payload_base64) return h('span', 'muted', `binary, ${format.bytes(sizeOf(message))}`)
  const text = message.payload ?? ''
  return text.slice(0, 256).replace(/[ \t\r]*\n\s*/g, ' ') + (message.truncated || text.length > 256 ? '…' : '')
}

/**
 * The payload as lines of text, or of hexadecimal bytes.
 *
 * @type {(message: Payload) => string}
 */
export function linesOf(message) {
  const binary = atob(message.payload_base64 ?? '')
  const text = message.payload ?? ''
  const hex = [...binary.slice(0, HEX_BYTES_MAX)].map((byte) => byte.charCodeAt(0).toString(16).padStart(2, '0'))
  const shown = binary ? hex.join(' ').replace(/(.{47}) /g, '$1\n') : indent(text.slice(0, SHOWN_MAX))
  const isCut = message.size || binary.length > HEX_BYTES_MAX || text.length > SHOWN_MAX
  return isCut ? `${shown}\n… the beginning of ${format.bytes(sizeOf(message))}` : shown
}

/** @type {(...content: Content[]) => HTMLElement} */
export const code = (...content) => h('pre', { tabindex: 0 }, content)

/** @type {(text: string) => Content} */
function coloured(text) {
  if (text.length > COLOURED_MAX || parseJson(text) === undefined) return text
  return text.split(/("(?:[^"\\]|\\.)*":?|[\w.+-]+)/).map((part, index) => {
    const isValue = index % 2 === 1 && !part.endsWith(':')
    return isValue ? h('span', part.startsWith('"') ? 'string' : 'literal', part) : part
  })
}

/** The page shows one image at a time. */
let image = { binary: '', url: '' }

/** @type {(message: Payload) => HTMLElement} */
export function payloadOf(message) {
  const binary = atob(message.payload_base64 ?? '')
  const kind = IMAGES.find(([, signature]) => signature.test(binary))?.[0]
  if (!kind || message.truncated) return code(coloured(linesOf(message)))
  if (image.binary !== binary) {
    URL.revokeObjectURL(image.url)
    const content = Uint8Array.from(binary, (byte) => byte.charCodeAt(0))
    image = { binary, url: URL.createObjectURL(new Blob([content], { type: `image/${kind}` })) }
  }
  return h('img', { class: 'payload', src: image.url, alt: 'The payload as an image' })
}

/** @type {(at?: number | null) => Content} */
const moment = (at) => typeof at === 'number' && [format.dateTime(at), h('span', 'muted', ` · ${format.relative(at)}`)]

/**
 * The writer of a value, as a link to its session if it may have one. The link has the user, because the client identifier is
 * unique only within a tenant.
 *
 * @type {(message: { user?: string | null, publisher?: string | null }) => Content}
 */
export function writerOf(message) {
  const { user, publisher } = message
  // These write without a session: HTTP without credentials, the cluster itself, and sync jobs.
  const hasNoSession = !publisher || (!user && /^(anonymous$|\$|sync:)/.test(publisher))
  if (hasNoSession || !hasRight('operate')) return format.writer(message)
  return h('a', { href: format.href('sessions', publisher, { user: user ?? '' }) }, format.writer(message))
}

/** @param {Partial<Omit<Api['Record'], 'revision' | 'timestamp'>> & Pick<Api['MessageItem'], 'revision' | 'timestamp'>} message */
export function propertiesOf(message) {
  const { user_properties: pairs = [], conflicts } = message
  return facts([
    ['Content type', message.content_type],
    ['Size', format.bytes(sizeOf(message))],
    ['Timestamp', moment(message.timestamp)],
    ['Expires', moment(message.expires_at)],
    ['Written by', writerOf(message)],
    ['Revision', message.revision || null],
    ['First revision', message.created_revision],
    ['QoS', message.qos],
    ['Payload format', message.payload_format === 1 && 'UTF-8'],
    ['Response topic', message.response_topic],
    ['Correlation data', message.correlation_data_base64 && `${message.correlation_data_base64} (base64)`],
    ['Document', message.rev],
    [
      'Conflicts',
      !!conflicts?.length && h('a', { href: '#/sync/conflicts' }, format.counted(conflicts.length, 'other revision')),
    ],
    [
      'User properties',
      !!pairs?.length &&
        code(
          pairs
            .map((pair) => pair.join(' = '))
            .join('\n')
            .slice(0, SHOWN_MAX),
        ),
    ],
  ])
}
