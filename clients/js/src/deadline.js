// The time limits of calls.

/**
 * @typedef {object} Watch
 * @property {number} timeout ms
 * @property {AbortSignal} [signal]
 * @property {() => Error} failure the error at the end of the timeout
 * @property {() => number} [activity] a counter that changes while the connection makes progress
 * @property {() => unknown} [isInLine] whether such progress extends the timeout
 * @property {() => unknown} [onSilence] called after each third of the timeout without progress
 */

export const TIMER_MS_MAX = 2 ** 31 - 1
/** A shorter silence is no reason to leave a node. */
const SILENCE_MS_MIN = 1000

/** @type {<T>(promise: Promise<T>, watch: Watch) => Promise<T>} */
export function within(promise, { timeout, signal, failure, activity, isInLine, onSilence }) {
  let stop = () => {}
  /** @type {Promise<never>} */
  const expired = new Promise((_, reject) => {
    let [thirds, seen] = [0, activity?.()]
    function tick() {
      const hasMoved = seen !== activity?.()
      if (!hasMoved && timeout / 3 >= SILENCE_MS_MIN) onSilence?.()
      if (++thirds > 2 && !(hasMoved && isInLine?.())) reject(failure())
      seen = activity?.()
    }
    const abort = () => reject(signal?.reason)
    const timer = setInterval(tick, Math.min(timeout / 3, TIMER_MS_MAX))
    signal?.addEventListener('abort', abort)
    if (signal?.aborted) abort()
    stop = () => {
      clearInterval(timer)
      signal?.removeEventListener('abort', abort)
    }
  })
  return Promise.race([expired, promise]).finally(stop)
}
