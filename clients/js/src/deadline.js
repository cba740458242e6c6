// The time limits of calls.

/**
 * @typedef {object} Watch
 * @property {number} timeout ms
 * @property {AbortSignal} [signal]
 * @property {() => Error} failure the error at the end of the timeout
 * @property {() => number} [activity] a counter that changes while the connection makes progress
 * @property {() => unknown} [isInLine] whether such progress extends the timeout
 * @property {() => number} [transfer] a counter whose change starts the timeout again
 * @property {() => unknown} [onSilence] called after each third of the timeout without progress
 */

export const TIMER_MS_MAX = 2 ** 31 - 1
/** A shorter silence is no reason to leave a node. */
const SILENCE_MS_MIN = 1000

/** @type {<T>(promise: Promise<T>, watch: Watch) => Promise<T>} */
export function within(promise, { timeout, signal, failure, activity, isInLine, transfer, onSilence }) {
  let stop = () => {}
  /** @type {Promise<never>} */
  const expired = new Promise((_, reject) => {
    let [thirds, seen, transferred] = [0, activity?.(), transfer?.()]
    function tick() {
      const hasMoved = seen !== activity?.()
      if (!hasMoved && timeout / 3 >= SILENCE_MS_MIN) onSilence?.()
      thirds = transferred === transfer?.() ? thirds + 1 : 0
      if (thirds > 2 && !(hasMoved && isInLine?.())) reject(failure())
      seen = activity?.()
      transferred = transfer?.()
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
