// For any payload and content type, a change of nothing leaves the bytes, and a change of one member leaves the others.

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'

import { range, step } from '../support/check.mjs'
import { KINDS, startClient } from './support/clients.mjs'
import { startNodes, stockClient } from './support/nodes.mjs'

const SEEDS = Number(process.env.SEEDS ?? 50)
const NUMBERS =
  '0 -0 -0.0 2.0 1E2 1e400 1e-400 0.10 0.1000000000000000055 9007199254740993 8949020000123456789 8949020000123456788'
const STRINGS = ['""', '"1"', '"a"', '"\\u0061"', '"__proto__"', '"toJSON"', '"ü😀\u2028"', '"\\ud800"', '"\\/\\\\\\"}, "']
const SCALARS = [...NUMBERS.split(' '), ...STRINGS, 'true', 'false', 'null']
const FRAGMENTS = ['\ufeff', '\r\n', '\0', '\u00a0', 'NaN', '{"t":NaN}', '21,5', 'on', '"', [0xff], [0xc3], [0xed, 0xa0, 0x80]]
const JSON_TYPES = [undefined, 'application/json', 'application/senml+json; charset=utf-8']
const TYPES = [...JSON_TYPES, 'text/plain', 'text/csv; charset=iso-8859-1', 'application/octet-stream']

/** Properties of a writer, mostly under names that a node also uses. */
const OWN = [
  { timestamp: '31.12.2026', site: 'a' },
  { publisher: 'Penguin', timestamp: '2026-12-31' },
  { revision: ['B', 'C'], reset: 'on', 'reset-revision': '1' },
  { 'banyan-site': 'a', 'banyan-own-if-absent': 'on', since: '1990' },
]

function casesOf(seed) {
  let count = 0
  const pick = (items) => items[createHash('sha256').update(`${seed}/${count++}`).digest().readUInt32BE() % items.length]
  const some = (make) => range(pick([0, 1, 2, 3])).map(make)
  const blank = () => pick(['', '', ' ', '\r\n\t'])
  const padded = (text) => blank() + text + blank()
  const members = (depth) => some(() => `${padded(pick(STRINGS))}:${json(depth)}`)
  const makers = [
    () => pick(SCALARS),
    (depth) => `[${padded(some(() => json(depth)))}]`,
    (depth) => `{${padded(members(depth))}}`,
  ]
  const json = (depth) => padded((depth ? pick(makers) : makers[0])(depth - 1))
  const fragment = () => Buffer.from(pick([pick(FRAGMENTS), json(1)]))
  const object = padded(`{${[...members(2), `${padded('"n"')}:${padded('@')}`, ...members(2)]}}`)
  const any = pick([json(3), Buffer.concat([fragment(), ...some(fragment)])])
  return [
    { before: any, after: any, contentType: pick(TYPES) },
    { before: object.replace('@', '1.0'), after: object.replace('@', '5'), contentType: pick(JSON_TYPES), changes: { n: 5 } },
  ]
}

const nodes = await startNodes('bytes', 1)

async function check(kind) {
  const [{ call, attempt, urls }, stock] = await Promise.all([startClient(kind, nodes), stockClient(nodes[0])])
  stock.stream.setNoDelay()
  await call('connect', urls, {})
  await stock.subscribeAsync(kind, { nl: true })
  for (const seed of range(SEEDS)) {
    for (const { before, after, contentType, changes } of casesOf(seed)) {
      for (const verb of [['setting', 'edit'], ...(changes ? [['patch']] : [])]) {
        const name = `seed ${seed}: ${verb} of ${contentType} ${JSON.stringify(String(before))}`
        const userProperties = OWN[seed % OWN.length]
        await stock.publishAsync(kind, before, {
          qos: 1,
          retain: true,
          properties: { userProperties, ...(contentType && { contentType }) },
        })
        const written = once(stock, 'message')
        assert.equal((await attempt(...verb, kind, changes)).message, undefined, name)
        const [, payload, { properties }] = await written
        assert(payload.equals(Buffer.from(after)), `${name} became ${JSON.stringify(String(payload))}`)
        assert.equal(properties?.contentType, contentType, name)
        assert.deepEqual({ ...properties?.userProperties }, userProperties, name)
      }
    }
  }
}

await Promise.all(KINDS.map((kind) => step(`${kind}: ${SEEDS} seeds`, () => check(kind))))
process.exit()
