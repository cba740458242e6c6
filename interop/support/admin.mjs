// The user `admin` of a cluster.

import assert from 'node:assert/strict'

import { call, tokens } from './http.mjs'
import { env } from './sandbox.mjs'

/** @type {(url: string, password: string) => Promise<string>} */
async function createToken(url, password) {
  const headers = { Authorization: `Basic ${Buffer.from(`admin:${password}`).toString('base64')}` }
  const response = await fetch(`${url}/v1/security/me/token`, { method: 'POST', headers })
  assert.equal(response.status, 201)
  return (await response.json()).token
}

/**
 * Creates the first administrator. From now on, `call` and the methods of `nodes` act as that user. In the mode `observe`, other
 * clients may still use all topics without credentials.
 *
 * @type {(nodes: { url: string }[], password: string, mode?: 'enforce' | 'observe') => Promise<void>}
 */
export async function createAdmin(nodes, password, mode = 'enforce') {
  const [{ url }] = nodes
  if (mode === 'observe') await call('PUT', `${url}/v1/security`, { mode })
  await call('PUT', `${url}/v1/security/users/admin`, { roles: ['admin'], password })
  const token = await createToken(url, password)
  for (const node of nodes) tokens.set(node.url, token)
}

/**
 * From now on, `banyanctl` acts as the user `admin` of the cluster at `url`, also in a shell.
 *
 * @type {(url: string, password: string) => Promise<void>}
 */
export async function signIn(url, password) {
  env.BANYAN_TOKEN = await createToken(url, password)
}
