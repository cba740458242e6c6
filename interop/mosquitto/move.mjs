// Moves a real Mosquitto by the commands of the manual, and compares what both permit: move.mjs USERS

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'

import mqtt from 'mqtt'

import { signIn } from '../support/admin.mjs'
import { becomes, eventually, range, step } from '../support/check.mjs'
import { createCluster } from '../support/cluster.mjs'
import { directory, env, freePort, kill, launch, logTo, run } from '../support/sandbox.mjs'
import { dynamicSecurity, passwordAndAclFiles, pick, topicNear } from './support/files.mjs'

const page = readFileSync(new URL('../../docs/move/moving.md', import.meta.url), 'utf8')
const commands = /## From Mosquitto[^]*?```sh\n([^]*?)```/.exec(page)[1]
const json = async (command) => JSON.parse(await run('banyanctl', ['-o', 'json', ...command.split(' ')]))
const connect = (port, user) =>
  mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { ...user, protocolVersion: 5, reconnectPeriod: 0 }, false)
const isRefusal = (error) => /Not authorized/.test(error.message) || assert.fail(error)

async function permits(client, { action, topic }) {
  if (action === 'write')
    return client.publishAsync(topic, topic, { qos: 1, retain: true }).then(
      () => true,
      (error) => !isRefusal(error),
    )
  let isReceived = false
  client.removeAllListeners('message').on('message', (name, payload) => (isReceived ||= name === topic && `${payload}` === topic))
  const isSubscribed = await client.subscribeAsync(topic).then(
    () => true,
    (error) => !isRefusal(error),
  )
  // Banyan refuses a subscription without the right. Mosquitto accepts it, and sends a value before its next answer or never.
  if (isSubscribed && client.isBanyan) await becomes(() => isReceived, true)
  await client.unsubscribeAsync(topic)
  return isReceived
}

/** Whether a difference of the dry run is about this attempt. */
function explains({ users, action, topics }, user, attempt) {
  if (action !== attempt.action || !users.includes(user.username)) return false
  const levels = attempt.topic.split('/')
  const matches = ([level, ...rest], at) =>
    level === '#' ||
    (level === undefined
      ? at === levels.length
      : at < levels.length && ['+', levels[at]].includes(level) && matches(rest, at + 1))
  return [topics, topics.replaceAll('%u', user.username).replaceAll('%c', user.clientId)].some((filter) =>
    matches(filter.split('/'), 0),
  )
}

/** Runs `action` for all `items`, 20 at a time. */
function forAll(items, action) {
  const rest = items.values()
  return Promise.all(
    range(20).map(async () => {
      for (const item of rest) await action(item)
    }),
  )
}

for (const make of [passwordAndAclFiles, dynamicSecurity]) {
  const { users, options } = await make(Number(process.argv[2]))
  for (const user of users)
    user.attempts = range(10).map(() => ({ action: pick(['read', 'write']), topic: topicNear(pick([user, user, pick(users)])) }))
  const port = await freePort()
  const lines = [
    `listener ${port} 127.0.0.1`,
    `user ${userInfo().username}`,
    'max_queued_messages 1000000',
    'sys_interval 1',
    'set_tcp_nodelay true',
    ...options,
  ]
  writeFileSync(`${directory}/mosquitto.conf`, `${lines.join('\n')}\n`)
  const mosquitto = launch('mosquitto', ['-c', 'mosquitto.conf'], logTo('mosquitto'))
  const mover = await eventually(() => connect(port, { username: 'mover', password: 'secret' }))
  const topics = new Set(users.flatMap(({ attempts }) => attempts.map(({ topic }) => topic)))
  for (const topic of topics) await mover.publishAsync(topic, topic, { qos: 1, retain: true })
  await mover.endAsync()

  const { settings, roles, differences } = await json('import mosquitto mosquitto.conf --dry-run')
  const [node] = await createCluster(make.name, 1, ['--config=banyan.toml', '--admin-password-file=admin'])
  await step(`${make.name}: the commands of the manual`, async () => {
    writeFileSync(`${directory}/admin`, 'secret', { mode: 0o600 })
    writeFileSync(
      `${directory}/banyan.toml`,
      Object.entries(settings)
        .map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`)
        .join(''),
    )
    await node.start()
    await signIn(node.url, 'secret')
    Object.assign(env, { BANYAN_ENDPOINT: node.url, BANYAN_BROKER_PASSWORD: 'secret' })
    await run('bash', ['-ec', commands.replaceAll('/etc/mosquitto/', '').replace('old.example.org', `127.0.0.1:${port}`)])
    return `${users.length} users, ${Object.keys(roles).length} roles, ${topics.size} values`
  })

  const lasting = await connect(node.ports.mqtt, { username: 'mover', password: 'secret' })
  await step('the same clients connect, and may do no more than before', async () => {
    const counts = { permitted: 0, refused: 0, 'narrower as announced': 0 }
    await assert.rejects(connect(node.ports.mqtt, { ...users[0], password: 'wrong' }), /Bad User Name or Password/)
    await forAll(users, async (user) => {
      const clients = [await connect(port, user), Object.assign(await connect(node.ports.mqtt, user), { isBanyan: true })]
      for (const attempt of user.attempts) {
        const [before, after] = await Promise.all(clients.map((client) => permits(client, attempt)))
        const what = `${user.username}: ${attempt.action} ${attempt.topic}`
        assert(before || !after, `wider: ${what}`)
        assert(
          before === after || differences.some((difference) => explains(difference, user, attempt)),
          `not announced: ${what}`,
        )
        counts[after ? 'permitted' : before ? 'narrower as announced' : 'refused']++
      }
      await Promise.all(clients.map((client) => client.endAsync()))
    })
    assert(counts.permitted && counts.refused)
    return JSON.stringify(counts)
  })

  await step('the hashes are replaced, and connections and passwords stay', async () => {
    await becomes(async () => (await json('user list')).items.filter((user) => user.has_imported_hash).length, 0, 600)
    await lasting.publishAsync('all', 'x', { qos: 1 })
    await lasting.endAsync()
    await node.kill()
    await node.start()
    for (const user of users.slice(0, 5)) await (await connect(node.ports.mqtt, user)).endAsync()
  })

  await step('a second import leaves a user with other roles alone', async () => {
    const { revision } = await json('user set mover --role admin')
    await assert.rejects(json('import mosquitto mosquitto.conf'), /with other roles \(mover\)/)
    assert((await json('user show mover')).roles.includes('admin'))
    const { items } = await json('user list')
    assert(items.some((user) => user.revision > revision))
    assert(!items.some((user) => user.has_imported_hash), 'a hash that is sent again keeps its successor')
  })
  await Promise.all([node.kill(), kill(mosquitto)])
}
process.exit()
