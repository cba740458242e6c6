// Seeded payloads that an editor could damage, each with an edit and its exact result.

import { createHash } from 'node:crypto'

import { range } from '../../support/check.mjs'

const TYPES = [undefined, undefined, 'application/json', 'text/plain; charset=latin1', 'application/octet-stream', ' odd ']
const SPACES = ['\r\n', '\n', '\r', '\n\r', '\r\r\n', ' ', '\t', '']
const LITERALS = [
  '8949020000123456789',
  '2.0',
  '-0',
  '1E400',
  '"\\u00e9\\/\\ud800"',
  '"e\u0301\u2028"',
  '{"2":1,"1":1,"1":2}',
  'NaN',
]
const CHARACTERS = [...'a\0\x1b\x7f\x85\xa0\f\ufeff\ufffd\uffff\u202e\u2029😀', '&amp;', '</textarea>', '‹U+202E›']

/** Each of `changes` is a text in the editor and its replacement; they turn `bytes` into `edited`. */
export function randomEdits(seed, count) {
  let draws = 0
  const below = (bound) => createHash('sha256').update(`${seed} ${draws++}`).digest().readUInt32BE() % bound
  const pick = (all) => all[below(all.length)]
  const some = (make) => range(2 + below(6)).map(make)

  function ofText(text) {
    const fields = text.match(/old\d/g)
    const changes = [...new Set([pick(fields), pick(fields)])].map((old) => [old, pick(['n', 'new ü', '😀'])])
    const edited = changes.reduce((whole, change) => whole.replace(...change), text)
    return { bytes: Buffer.from(text), changes, edited: Buffer.from(edited) }
  }
  function json() {
    const members = some((index) => `${pick(SPACES)}"k${index}":[${pick(LITERALS)},${pick(SPACES)}"old${index}"]`)
    return ofText(`${pick(['', '', '\ufeff'])}${pick(SPACES)}{${members}}${pick(SPACES)}`)
  }
  function text() {
    const noise = () => some(() => pick(pick([SPACES, CHARACTERS]))).join('')
    return ofText(noise() + some((index) => `old${index}${noise()}`).join(''))
  }
  function binary() {
    const rest = [0xff, ...some(() => below(256))]
    return { bytes: Buffer.from([0, 0, 0, ...rest]), changes: [['AAAA', 'AQID']], edited: Buffer.from([1, 2, 3, ...rest]) }
  }
  return range(count).map(() => ({ content_type: pick(TYPES), ...pick([json, json, text, text, binary])() }))
}
