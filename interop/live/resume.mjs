// A large copy after an absence, a restart, a restore and a change of rights.

import assert from 'node:assert/strict'

import { numbered, write } from '../console/support/data.mjs'
import { becomes, PATIENCE_MS, step } from '../support/check.mjs'
import { run } from '../support/sandbox.mjs'
import { KINDS, startClient } from './support/clients.mjs'
import { asAdmin, enforce, PASSWORD, setRules, startNodes } from './support/nodes.mjs'

const TOPICS = Number(process.env.TOPICS ?? 100_000)

const [node] = await startNodes('resume', 1)
await write(node, [...numbered('large/a', TOPICS - 10), ...numbered('large/b', 10)])
await enforce(node)
await setRules(node, 'everyone', ['allow write #', 'allow monitor'])
await setRules(node, 'reader', ['allow read #'], true)
const { token } = await asAdmin(node, 'POST', 'security/me/token')
await run('env', [`BANYAN_TOKEN=${token}`, 'banyanctl', `--endpoint=${node.url}`, 'snapshot', 'save', 'backup'])
const clients = []
for (const kind of KINDS) clients.push(await startClient(kind, [node]))
const each = (action) => Promise.all(clients.map(action))
const change = (payload) =>
  write(
    node,
    numbered('large/a', 100).map(({ topic }) => ({ topic, payload })),
  )

async function open({ kind, call, urls }) {
  await call('connect', urls, { username: 'reader', password: PASSWORD, store: kind, timeout: PATIENCE_MS })
  await call('live', 'copy', 'large/#')
  await call('ready', 'copy')
  assert.equal((await call('read', 'copy')).length, TOPICS)
}

/** After `action` in their absence, the copies must receive the right number of messages, and report `changes`. */
const check = (name, action, isRight, changes) =>
  step(name, async () => {
    await each(({ relay }) => relay.offline())
    await each(({ call }) => becomes(() => call('state'), 'offline'))
    await action()
    const counts = await each(async ({ kind, call, relay }) => {
      relay.online()
      await call('sync', 'copy')
      const messages = relay.count('large/a/') + relay.count('large/b/')
      assert(isRight(messages), `${kind}: ${messages} messages`)
      assert.equal((await call('read', 'copy')).length, changes, kind)
      return `${kind} ${messages}`
    })
    return `${changes} changes; messages: ${counts.join(', ')}`
  })

async function restart() {
  await each(({ call }) => call('close'))
  await change('second')
  await each(open)
}

let restored
async function restore() {
  restored = await startNodes('restored', 1, 'backup')
  await each(({ relay }) => (relay.nodes = restored))
}

await step(`${TOPICS} topics are loaded`, async () => void (await each(open)))
await check(
  'an absence',
  () => change('first'),
  (messages) => messages === 100,
  100,
)
await check('a restart from the store', restart, (messages) => messages === 100, 100)
await check('a restore', restore, (messages) => messages > 0.99 * TOPICS, 100)
await check(
  'fewer rights',
  () => setRules(restored[0], 'reader', ['allow read large/a/#']),
  (messages) => messages > 0.99 * TOPICS,
  10,
)
process.exit()
