// Signing in and out. The page keeps a token, never a password.

import { explain, hasStatus, Problem, request, send } from '../net/api.js'
import { emit, link } from '../net/link.js'
import { token } from '../storage.js'
import { ask } from '../ui/dialog.js'
import { h } from '../ui/dom.js'
import { field, submit } from '../ui/form.js'
import * as format from '../ui/format.js'
import { code } from '../ui/message.js'
import { facts, notify } from '../ui/widgets.js'

/** @type {HTMLDialogElement | undefined} */
let dialog

export function signIn() {
  if (dialog?.open) return
  const isOpen = link.me && link.me.mode !== 'enforce'
  const fields = [
    isOpen &&
      h(
        'p',
        'muted',
        'This cluster does not enforce its rules. Once it has an administrator, you need to sign in to manage security.',
      ),
    field('User', 'user', '', { autocomplete: 'username' }),
    field('Password', 'password', '', { type: 'password', autocomplete: 'current-password' }),
    field('Or a token', 'token', '', { type: 'password', hint: 'A token of Banyan, or a JSON Web Token. It stays in this tab.' }),
    !isSecureContext && h('p', 'note warn', 'This page has no TLS, so others on the network can read what you enter.'),
  ]
  /** @param {import('../ui/form.js').Values} values */
  async function action(values) {
    token.value = values.token ? await verified(values.token.trim()) : await exchanged(values.user, values.password)
    emit('account')
  }
  dialog = ask('Sign in', fields, submit('Sign in'), action, { keepsDraft: false })
}

/** @param {string} text */
async function verified(text) {
  const invalid = new Problem({
    field: 'token',
    detail: 'This token is not valid. Check that it is complete and has not expired.',
  })
  if (!/^[!-~]+$/.test(text)) throw invalid
  const response = await request('/v1/security/me', {}, { headers: { Authorization: `Bearer ${text}` } })
  // An open cluster ignores wrong credentials.
  if (!(await response.json()).user) throw invalid
  return text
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
    ['Token limited to', me.token_rules && code(me.token_rules.join('\n'))],
  ])
  // A client certificate is sent by the browser, and the page cannot withdraw it.
  ask(`Signed in as ${me.user}`, details, Boolean(token.value) && submit('Sign out'), signOut)
}

/** Clears the page at once, since deleting the token may take long or fail. */
function signOut() {
  const headers = { Authorization: `Bearer ${token.value}` }
  token.value = ''
  emit('signed-out')
  emit('account')
  send('delete', '/v1/security/me/token', {}, { headers, isIdempotent: true }).catch((error) => {
    // 404: the token was pasted, and may be in use elsewhere.
    if (!hasStatus(error, 401, 404)) notify('bad', `You are signed out, but the token may still be valid. ${explain(error)}`)
  })
}
