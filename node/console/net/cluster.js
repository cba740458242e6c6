// The status of the cluster as the console shows it.

import { get } from './api.js'

/**
 * A node lists some notices among its alarms too. Here they are only notices.
 *
 * @param {AbortSignal} signal
 */
export async function getCluster(signal) {
  const cluster = await get('/v1/cluster', {}, signal)
  return { ...cluster, alarms: cluster.alarms.filter(({ kind }) => !cluster.notices?.some((notice) => notice.kind === kind)) }
}
