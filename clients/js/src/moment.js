// The cluster's time at which a queued write was made. The wall clock may be set, and the monotonic one may stop while the device
// sleeps. So the wall clock counts only within the bounds that the monotonic one gives.

/** @import { Session } from './connection.js' */

/**
 * @typedef {object} Moment
 * @property {number} madeAt by the wall clock
 * @property {number} [steady] by the monotonic clock; absent in a moment of another process
 * @property {number} [earliest] in the cluster's time, by the last connection before it
 * @property {number} [latest]
 */

/** @type {(session?: Session) => Moment} */
export const momentOf = (session) => ({
  madeAt: Date.now(),
  steady: performance.now(),
  earliest: session?.now(),
  latest: session && Math.max(session.now(), session.nowByWall()),
})

/** @type {(moment: Moment, session: Session) => number} */
export function timeOf({ madeAt, steady, earliest, latest = Infinity }, session) {
  const now = session.now()
  const [byWall, bySteady] = [now - (Date.now() - madeAt), steady === undefined ? now : now - (performance.now() - steady)]
  // Without a lower bound, one clock has to be trusted. Browsers often sleep, and devices set their clocks after they boot.
  if (earliest === undefined && steady !== undefined && globalThis.process?.versions?.node) return bySteady
  return Math.min(Math.max(byWall, earliest ?? 0), latest, bySteady)
}
