// Signing in and out. The page keeps a token, never a password.

import { explain, hasStatus, Problem, request, send } from '../net/api.js'
import { emit, link, on } from '../net/link.js'
import { token } from '../storage.js'
import { ask, outlast } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { field, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { code } from '../ui/message.js'
import { facts, notify } from '../ui/widgets.js'

/** @type {HTMLDialogElement | undefined} */
let dialog
/** The user whose drafts and copies the page holds, also after the token has expired. */
let owner = link.me?.user
on('link', () => (owner = link.me?.user ?? owner))

export function signIn() {
  if (dialog?.open) return
  const isOpen = link.me && link.me.mode !== 'enforce'
  const fields = [
    isOpen &&
      h(
        'p',
        'muted',
        'This cluster does not enforce its rules for topics. Once it has an administrator, you need to sign in to manage it.',
      ),
    field('User', 'user', '', { autocomplete: 'username' }),
    field('Password', 'password', '', { type: 'password', autocomplete: 'current-password' }),
    field('Or a token', 'token', '', { type: 'password', hint: 'A token of Banyan, or a JSON Web Token. It stays in this tab.' }),
    !isSecureContext && h('p', 'note warn', 'This page has no TLS, so others on the network can read what you enter.'),
  ]
  /** @param {import('../ui/form.js').Values} values */
  async function action(values) {
    const next = values.token.trim() || (await exchanged(values.user, values.password))
    const user = values.token.trim() ? await userOf(next) : values.user
    replaceToken(next, Boolean(owner) && owner !== user)
  }
  dialog = outlast(ask('Sign in', fields, submit('Sign in'), action, { keepsDraft: false }))
}

/** @param {string} text */
async function userOf(text) {
  const invalid = new Problem({
    field: 'token',
    detail: 'This token is not valid. Check that it is complete and has not expired.',
  })
  if (!/^[!-~]+$/.test(text)) throw invalid
  const response = await request('/v1/security/me', {}, { headers: { Authorization: `Bearer ${text}` } })
  // An open cluster ignores wrong credentials.
  const { user } = await response.json()
  if (!user) throw invalid
  return user
}

/** @type {(user: string, password: string) => Promise<string>} */
async function exchanged(user, password) {
  if (!user) throw new Problem({ field: 'user', detail: 'Enter a user with its password, or a token.' })
  const basic = btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))
  return (await send('post', '/v1/security/me/token', {}, { headers: { Authorization: `Basic ${basic}` } })).token
}

export function showAccount() {
  const { me } = link
  if (!me?.user) return signIn()
  const details = facts([
    ['Cluster rights', me.rights?.join(', ') || 'none'],
    ['Sign-in ends', me.expires_at && format.relative(me.expires_at)],
    ['Rules', code(me.rules.join('\n') || 'none')],
    ['Token limited to', me.token_rules && !me.token_rules.includes('allow admin') && code(me.token_rules.join('\n'))],
  ])
  // A client certificate is sent by the browser, and the page cannot withdraw it.
  ask(`Signed in as ${me.user}`, details, Boolean(token.value) && submit('Sign out'), () => replaceToken('', true))
}

/**
 * Changes the page at once, since deleting the former token may take long or fail.
 *
 * @type {(next: string, isOtherUser: boolean) => void}
 */
function replaceToken(next, isOtherUser) {
  const former = token.value
  token.value = next
  if (isOtherUser) emit('signed-out')
  emit('account')
  if (!former || former === next) return
  const headers = { Authorization: `Bearer ${former}` }
  send('delete', '/v1/security/me/token', {}, { headers, isIdempotent: true }).catch((error) => {
    // 404: the token was pasted, and may be in use elsewhere.
    if (!hasStatus(error, 401, 404)) notify('bad', `Your former token may still be valid. ${explain(error)}`)
  })
}
