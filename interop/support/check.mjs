// Steps, figures, and waiting for conditions.

import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'

/** The limit of a wait for something that must happen. It only ends a test that hangs, so a slow machine stays far below it. */
export const PATIENCE_MS = 120_000

/** @param {number} count */
export const range = (count) => [...Array(count).keys()]

/**
 * Runs `action`, and prints its duration and the figures that it returns.
 *
 * @type {(name: string, action: () => Promise<string | void>) => Promise<void>}
 */
export async function step(name, action) {
  const start = Date.now()
  try {
    const figures = await action()
    console.log(`ok  ${name} (${((Date.now() - start) / 1000).toFixed(1)} s)${figures ? `: ${figures}` : ''}`)
  } catch (cause) {
    throw new Error(`failed: ${name}`, { cause })
  }
}

/**
 * Repeats `attempt` until it does not throw, less often as time passes.
 *
 * @type {<T>(attempt: () => T | Promise<T>, seconds?: number) => Promise<T>}
 */
export async function eventually(attempt, seconds = PATIENCE_MS / 1000) {
  const start = Date.now()
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      const waited = Date.now() - start
      if (waited > seconds * 1000) throw error
      await setTimeout(Math.min(20 + waited / 10, 1000))
    }
  }
}

/** @type {(read: () => unknown, expected: unknown, seconds?: number) => Promise<void>} */
export const becomes = (read, expected, seconds) => eventually(async () => assert.deepEqual(await read(), expected), seconds)

/**
 * Yields 0 to `count` - 1 on a fixed schedule, for load at a given rate.
 *
 * @param {number} count
 * @param {number} intervalMs
 */
export async function* ticks(count, intervalMs) {
  const start = Date.now()
  for (const tick of range(count)) yield await setTimeout(Math.max(0, start + (tick + 1) * intervalMs - Date.now()), tick)
}

/**
 * Runs a test whose first steps must end before something expires. If they did not, `attempt` returns false, and is repeated with
 * a longer lifetime.
 *
 * @type {(attempt: (seconds: number) => Promise<false | void>) => Promise<void>}
 */
export async function withLifetime(attempt) {
  for (const seconds of [5, 20, 80]) if ((await attempt(seconds)) !== false) return
  assert.fail('the first steps outlasted every lifetime')
}

/**
 * Prints a figure as benches/run reads it: the median of `values`, and their range.
 *
 * @type {(name: string, values: number[]) => void}
 */
export function report(name, values) {
  const sorted = [...values].sort((a, b) => a - b).map((value) => Number(value.toPrecision(3)))
  console.log(`  ${name} = ${sorted[sorted.length >> 1]}${sorted.length > 1 ? ` (${sorted[0]} to ${sorted.at(-1)})` : ''}`)
}
