// Clusters for the libraries.

import assert from 'node:assert/strict'

import { startCluster, untilUpgraded } from '../../support/cluster.mjs'

export const PASSWORD = 'a long password'

/** Returns when the cluster has its highest feature level. */
export async function startNodes(...settings) {
  const nodes = await startCluster(...settings)
  await untilUpgraded(nodes)
  return nodes
}

export async function asAdmin({ url }, method, path, body) {
  const headers = { Authorization: `Basic ${btoa(`admin:${PASSWORD}`)}`, 'Content-Type': 'application/json' }
  const response = await fetch(`${url}/v1/${path}`, { method, headers, body: JSON.stringify(body) })
  const text = await response.text()
  assert(response.ok, text)
  return JSON.parse(text)
}

/** Creates or changes a user with a role of its own. */
export async function setRules(node, user, rules, isNew) {
  await asAdmin(node, 'PUT', `security/roles/${user}`, { rules })
  if (isNew) await asAdmin(node, 'PUT', `security/users/${user}`, { password: PASSWORD, roles: [user] })
}

export async function enforce(node) {
  await fetch(`${node.url}/v1/security/users/admin`, {
    method: 'PUT',
    body: JSON.stringify({ password: PASSWORD, roles: ['admin'] }),
  })
  await asAdmin(node, 'PUT', 'security', { mode: 'enforce' })
}
