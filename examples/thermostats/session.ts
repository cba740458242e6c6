// The page exchanges the password for a token, and keeps the token until the tab closes.

import { connect, type Database } from 'banyan-live'

const NODES = ['http://127.0.0.1:8080', 'http://127.0.0.1:8081', 'http://127.0.0.1:8082']

export type Session = { user: string; db: Database }

/** Also works offline: the store has the last values and the unsent changes. */
export function resume(): Session | undefined {
  const { user, token } = sessionStorage
  if (!token) return undefined
  const urls = NODES.map((node) => `${node.replace('http', 'ws')}/mqtt`)
  const db = connect(urls, { username: user, password: token, store: 'thermostats' })
  db.on('state', (state) => state === 'refused' && showSignIn())
  db.on('refused', ({ error }) => alert(`Not saved: ${error.message}`))
  return { user, db }
}

export async function signIn(user: string, password: string) {
  const utf8 = new TextEncoder().encode(`${user}:${password}`)
  const response = await tokenRequest('POST', `Basic ${btoa(String.fromCharCode(...utf8))}`)
  const { token, detail } = await response.json()
  if (!response.ok) throw new Error(response.status === 401 ? 'Wrong user or password.' : detail)
  Object.assign(sessionStorage, { user, token })
  location.reload()
}

export async function signOut() {
  // Offline, the token cannot be revoked. It expires after 12 hours.
  await tokenRequest('DELETE', `Bearer ${sessionStorage.token}`).catch(console.warn)
  showSignIn()
}

function showSignIn() {
  sessionStorage.clear()
  location.reload()
}

async function tokenRequest(method: string, authorization: string) {
  for (const node of NODES) {
    const request = { method, headers: { authorization }, signal: AbortSignal.timeout(10_000) }
    const response = await fetch(`${node}/v1/security/me/token`, request).catch(console.warn)
    if (response && response.status < 500) return response
  }
  throw new Error('The cluster is unavailable. Try again later.')
}
