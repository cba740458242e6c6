// Whether the cluster would still recognise a write that is sent again.

/** @import { Session } from './connection.js' */

/** @typedef {{ session: Session, time: number }} Attempt `time` is that of the cluster, ms */

/** The cluster keeps its answer to a write for ten minutes. The rest is a margin for the clocks and for the way there. */
const AGE_MS_MAX = 9 * 60_000

/** @type {(session: Session) => Attempt} */
export const attemptOn = (session) => ({ session, time: session.now() })

/** @type {(first: Attempt | undefined, session: Session) => string | undefined} why a repetition could take effect a second time */
export function obstacleTo(first, session) {
  if (!first) return undefined
  if (first.session.cluster !== session.cluster) return 'the cluster was replaced'
  return session.now() - first.time > AGE_MS_MAX ? 'its first attempt is too long ago to repeat it safely' : undefined
}
