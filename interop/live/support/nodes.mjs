// Clusters for the libraries.

import assert from 'node:assert/strict'
import { once } from 'node:events'

import mqtt from 'mqtt'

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

/** MQTT.js, without the libraries. */
export const stockClient = ({ ports }, options) =>
  mqtt.connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, {
    protocolVersion: 5,
    reconnectPeriod: 0,
    username: 'admin',
    password: PASSWORD,
    ...options,
  })

/** The packet of the topic's value. */
export async function retainedAt(node, topic) {
  // A read over HTTP waits until the node has all acknowledged writes.
  await asAdmin(node, 'GET', 'topics?limit=1')
  const client = await stockClient(node)
  const [, , packet] = await once(client.subscribe(topic), 'message')
  await client.endAsync()
  return packet
}

/** Creates or changes a user with a role of its own. */
export async function setRules(node, user, rules, isNew) {
  await asAdmin(node, 'PUT', `security/roles/${user}`, { rules })
  if (isNew) await asAdmin(node, 'PUT', `security/users/${user}`, { password: PASSWORD, roles: [user] })
}

export async function enforce(node) {
  const response = await fetch(`${node.url}/v1/security/users/admin`, {
    method: 'PUT',
    body: JSON.stringify({ password: PASSWORD, roles: ['admin'] }),
  })
  assert(response.ok, await response.text())
}
