// The credentials of `banyanctl`.

import assert from 'node:assert/strict'

import { env } from './sandbox.mjs'

/**
 * From now on, `banyanctl` acts as the user `admin` of the cluster at `url`.
 *
 * @type {(url: string, password: string) => Promise<void>}
 */
export async function signIn(url, password) {
  const headers = { Authorization: `Basic ${btoa(`admin:${password}`)}` }
  const response = await fetch(`${url}/v1/security/me/token`, { method: 'POST', headers })
  assert.equal(response.status, 201)
  env.BANYAN_TOKEN = (await response.json()).token
}
