// The parts of the JavaScript library that depend on time, with a false clock.

import assert from 'node:assert/strict'
import { afterEach, beforeEach, mock, test } from 'node:test'

import { Addresses } from '../../clients/js/src/addresses.js'
import { within } from '../../clients/js/src/deadline.js'
import { momentOf, timeOf } from '../../clients/js/src/moment.js'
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
