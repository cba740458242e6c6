// The parts of the libraries that need no node: those that depend on time, with a false clock, and the encoding of values.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { afterEach, beforeEach, mock, test } from 'node:test'
import { runInNewContext } from 'node:vm'

import { Addresses } from '../../clients/js/src/addresses.js'
import { Former } from '../../clients/js/src/changes.js'
import { within } from '../../clients/js/src/deadline.js'
import { momentOf, timeOf } from '../../clients/js/src/moment.js'
import { draftOf, withValue } from '../../clients/js/src/records.js'
import { range } from '../support/check.mjs'

beforeEach(() => mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'Date'] }))
afterEach(() => mock.reset())

/** The time until `promise` is settled, to 50 ms. */
async function durationOf(promise) {
  const start = Date.now()
  let isSettled = false
  Promise.allSettled([promise]).then(() => (isSettled = true))
  for (; Date.now() - start < 60_000; mock.timers.tick(50)) {
    await new Promise(setImmediate)
    if (isSettled) return Date.now() - start
  }
  return Infinity
}

const waiting = (watch) => within(new Promise(() => {}), { timeout: 3000, failure: () => new Error('late'), ...watch })

test('addresses take turns, and each keeps its last problem', () => {
  mock.method(Math, 'random', () => 0.5)
  const addresses = new Addresses(['a:1', 'b:2'], {})
  for (const problem of ['refused', 'reset', 'silent']) addresses.failed(addresses.next(), problem)
  assert.equal(addresses.problem, 'b:2: silent; a:1: reset')
})

test('pauses double up to a limit, and are short again after a success', async () => {
  mock.method(Math, 'random', () => 0.5)
  const [addresses, pauses] = [new Addresses(['a:1'], {}), []]
  for (const index of range(10)) pauses[index] = await durationOf(addresses.pause())
  assert.deepEqual(pauses, [100, 200, 400, 800, 1600, 3200, 6400, 12_800, 15_000, 15_000])
  addresses.succeeded()
  assert.equal(await durationOf(addresses.pause()), 100)
  assert.equal(await durationOf(Promise.all([addresses.pause(), addresses.wake()])), 0)
})

test('a call fails at its timeout, and reports each silent third of a second or more', async () => {
  const silences = []
  const onSilence = () => silences.push(Date.now())
  assert.equal(await durationOf(waiting({ onSilence })), 3000)
  assert.equal(await durationOf(waiting({ onSilence, timeout: 300 })), 300)
  assert.deepEqual(silences, [1000, 2000, 3000])
})

test('progress extends the timeout only of a call that waits in line', async () => {
  const activity = () => Math.min(Date.now(), 10_000)
  assert.equal(await durationOf(waiting({ activity, isInLine: () => false })), 3000)
  assert.equal(await durationOf(waiting({ activity, isInLine: () => true })), 8000)
})

test('a signal ends a call, and its timer', async () => {
  await assert.rejects(waiting({ signal: AbortSignal.abort(new Error('enough')), onSilence: assert.fail }), /enough/)
  mock.timers.tick(3000)
})

const HOUR = 3_600_000
for (const [event, shifts] of Object.entries({
  'the clock is set forward': { wall: HOUR },
  'the clock is set back': { wall: -HOUR },
  'the device sleeps': { wall: HOUR, cluster: HOUR },
})) {
  for (const order of ['before', 'after']) {
    test(`a queued write keeps its time if ${event} ${order} it`, () => {
      const clocks = { wall: 5 * HOUR, steady: 0, cluster: 100 * HOUR }
      mock.method(Date, 'now', () => clocks.wall)
      mock.method(performance, 'now', () => clocks.steady)
      function pass(extra) {
        for (const name in clocks) clocks[name] += 1000 + (extra[name] ?? 0)
      }
      const connect = ({ wall, steady, cluster }) => ({
        now: () => cluster + clocks.steady - steady,
        nowByWall: () => cluster + clocks.wall - wall,
      })
      const last = connect(clocks)
      pass(order === 'before' ? shifts : {})
      const [moment, time] = [momentOf(last), clocks.cluster]
      pass(order === 'after' ? shifts : {})
      assert.equal(timeOf(moment, connect(clocks)), time)
    })
  }
}

const textOf = ({ bytes }) => new TextDecoder().decode(bytes)
const stored = (text) => withValue({ topic: 'a', bytes: new TextEncoder().encode(text), properties: {} })
const LOSSY = {
  undefined: [21, undefined],
  holes: Array(2),
  'functions and symbols': [() => {}, Symbol(), { f() {}, s: Symbol() }],
  'an invalid Date': { at: new Date(NaN) },
  'an Error': { error: Object.assign(new Error('lost'), { code: 5 }) },
  'a RegExp': [/a/],
  'a WeakMap': [new WeakMap()],
  'a Map of another realm': runInNewContext('new Map([[1, 2]])'),
  'a typed array': { samples: new Float32Array([1, 2]) },
  'an ArrayBuffer': [new ArrayBuffer(2)],
  'a boxed NaN': [Object(NaN)],
  'a toJSON without a result': [{ toJSON() {} }],
  'a rounded integer': [2 ** 63],
}
const EXACT = {
  'an undefined member': { a: undefined, b: { toJSON() {} } },
  'a toJSON that uses its key': { a: { toJSON: (key) => key }, b: [{ toJSON: (key) => key }] },
  'a toJSON within a toJSON': { toJSON: () => ({ a: new Date(0), toJSON: undefined }) },
  'boxed values': [Object(1), Object('a'), Object(false), -0],
  'a Buffer': [Buffer.from('a')],
  'raw JSON': [JSON.rawJSON?.('1.10') ?? 1],
  'half of a character in JSON': ['\ud800'],
}
const WRITERS = [(value) => draftOf('put', 'a', value, {}), (value) => new Former(stored('{"z":[0]}')).replacedBy('a', value, {})]
for (const [name, value] of Object.entries(LOSSY)) {
  test(`${name}: the value is refused`, () => {
    for (const write of WRITERS) assert.throws(() => write(value), { name: 'Refused' })
  })
}
for (const [name, value] of Object.entries(EXACT)) {
  test(`${name}: the payload is that of JSON.stringify`, () => {
    for (const write of WRITERS) assert.equal(textOf(write(value)), JSON.stringify(value))
  })
}

test('numbers that are not finite, collections and cycles are refused', () => {
  const cycle = []
  cycle.push(cycle)
  for (const value of [NaN, -Infinity, new Map(), new Set(), Promise.resolve(), new Blob([]), cycle]) {
    assert.throws(() => draftOf('put', 'a', { value }, {}), { name: 'Refused' })
  }
})

test('half of a character in a text or a property is refused', () => {
  assert.throws(() => draftOf('put', 'a', 'a\ud83d', {}), /half of a character/)
  assert.throws(() => draftOf('put', 'a', 1, { properties: { note: '\ud83d' } }), /halves of characters/)
})

test('a function is neither an event nor a value', () => {
  assert.throws(() => draftOf('event', 'a', assert, {}), /contains a function/)
  assert.throws(() => new Former(stored(' 1 ')).replacedBy('a', assert, {}), /contains a function/)
})

test('a new item does not inherit a repeated member of the former one', () => {
  const former = new Former(stored('[{"name":"eve","name":"ana"}]'))
  assert.equal(
    textOf(former.editedTo('a', [{ name: 'bob' }, ...former.value], {})),
    '[{"name":"bob"},{"name":"eve","name":"ana"}]',
  )
})

test('Python writes the payloads of json.dumps, and refuses a loss', () => {
  const folder = import.meta.dirname
  execFileSync('python3', [`${folder}/support/values.py`], {
    env: { ...process.env, PYTHONPATH: `${folder}/../../clients/python` },
  })
})
