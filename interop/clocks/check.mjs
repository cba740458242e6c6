// Nodes whose machines have wrong clocks, by libfaketime. The argument selects the steps whose names contain it.

import assert from 'node:assert/strict'
import { renameSync, rmSync, writeFileSync } from 'node:fs'

import { Key } from '../providers/support/provider.mjs'
import { becomes, eventually, step } from '../support/check.mjs'
import { leaderOf, startCluster, untilUpgraded } from '../support/cluster.mjs'
import { call } from '../support/http.mjs'
import { directory, run } from '../support/sandbox.mjs'

const [HOUR, DAY] = [3600, 86400]
const library = (await run('faketime', ['-m', '-f', '+0', 'printenv', 'LD_PRELOAD'])).trim()
const key = new Key()
const now = () => Math.floor(Date.now() / 1000)
const clockOf = (node) => `${directory}/${node.name}.clock`

function setClock(node, seconds) {
  writeFileSync(`${clockOf(node)}.new`, seconds < 0 ? `${seconds}` : `+${seconds}`)
  renameSync(`${clockOf(node)}.new`, clockOf(node))
}

/** Also removes the shared memory of the library. */
async function kill(node) {
  await node.kill()
  for (const name of ['faketime_shm', 'sem.faketime_sem']) rmSync(`/dev/shm/${name}_${node.process.pid}`, { force: true })
}

async function boot(node, seconds) {
  await kill(node)
  setClock(node, seconds)
  node.variables = {
    LD_PRELOAD: library,
    FAKETIME_TIMESTAMP_FILE: clockOf(node),
    FAKETIME_CACHE_DURATION: '1',
    FAKETIME_DONT_FAKE_MONOTONIC: '1',
  }
  await node.start()
}

const lead = (node) =>
  eventually(async () => {
    await node.ctl(`leader transfer --to ${node.id}`)
    await leaderOf([node])
  })
const publish = (node, message) => call('POST', `${node.url}/v1/publish`, { retain: true, payload: 'x', ...message })
const hasAlarm = async (node, wanted) => (await node.get('cluster')).alarms.some(({ kind }) => kind === wanted)

/** The lead of the cluster's time, in whole minutes. */
async function minutesAhead(node) {
  const topic = `probe/${Math.random()}`
  await eventually(() => publish(node, { topic }))
  return Math.round(((await node.get(`topics/${topic}?view=record`)).timestamp / 1e6 - now()) / 60) + 0
}

/** Writes nothing, so it shows the time of an idle cluster. */
async function accepts(node, exp) {
  const token = key.sign({ iss: 'idp', aud: 'banyan', iat: now() - DAY, exp })
  return (await call('POST', `${node.url}/v1/security/check-jwt`, { token })).user !== null
}

async function withCluster(name, size, check) {
  if (!name.includes(process.argv[2] ?? '')) return
  const nodes = await startCluster(name.replaceAll(' ', '-'), size)
  await untilUpgraded(nodes)
  await call('PUT', `${nodes[0].url}/v1/security/issuers/idp`, { issuer: 'idp', audience: 'banyan', keys: { keys: [key.jwk] } })
  await step(name, () => check(nodes))
  await Promise.all(nodes.map(kill))
}

await withCluster('a leader that is ahead expires nothing', 3, async ([wrong, right, third]) => {
  await publish(right, { topic: 'lease', expiry_s: HOUR })
  await boot(wrong, 30 * DAY)
  await lead(wrong)
  assert.equal(await minutesAhead(right), 0)
  await publish(wrong, { topic: 'dated', expires_at: now() + HOUR })
  await becomes(() => hasAlarm(right, 'clock-skew'), true)

  // Two clocks that disagree, and neither node has read the third.
  await Promise.all([wrong, right, third].map(kill))
  await Promise.all([wrong.start(), right.start()])
  await lead(wrong)
  assert.equal(await minutesAhead(wrong), 0)
  assert.equal(await right.get('topics/lease'), 'x')
  assert(await accepts(wrong, now() + HOUR))
})

await withCluster('an idle cluster catches up when its clocks are set', 3, async (nodes) => {
  for (const node of nodes) await boot(node, 0)
  assert(await accepts(nodes[0], now() + HOUR))
  for (const node of nodes) setClock(node, 2 * HOUR)
  for (const node of nodes) await becomes(() => accepts(node, now() + HOUR), false)
  assert.equal((await publish(nodes[0], { topic: 't', timestamp: now() + 2 * HOUR })).superseded_by, undefined)
})

await withCluster('a single node boots behind and is then set', 1, async ([node]) => {
  await boot(node, -600)
  assert.equal(await minutesAhead(node), 0)
  // As if it had been switched off for two hours.
  setClock(node, 2 * HOUR)
  await becomes(() => accepts(node, now() + HOUR), false)
  assert.equal(await minutesAhead(node), 120)
})

for (const size of [1, 3])
  await withCluster(`a cluster of ${size} loses nothing in a passing jump`, size, async (nodes) => {
    for (const node of nodes) await boot(node, 0)
    const leader = await leaderOf(nodes)
    await eventually(() => publish(leader, { topic: 'lease', expiry_s: HOUR }))
    for (const node of nodes) setClock(node, 30 * DAY)
    await becomes(() => minutesAhead(leader), 30 * 24 * 60)
    for (const node of nodes) setClock(node, 0)
    await becomes(() => minutesAhead(leader), 0)
    assert.equal(await leader.get('topics/lease'), 'x')
  })

for (const size of [1, 3])
  await withCluster(`a cluster of ${size} finds the way back`, size, async (nodes) => {
    await nodes[0].ctl('user set app --no-password')
    await nodes[0].ctl('token create --for app --allow monitor --expires 90d')
    await Promise.all(nodes.map((node) => boot(node, 80 * DAY)))
    await becomes(() => hasAlarm(nodes[0], 'expiring'), true)
    await publish(nodes[0], { topic: 't', payload: 'ahead' })
    await Promise.all(nodes.map((node) => boot(node, 0)))
    const leader = await leaderOf(nodes)
    const asked = nodes.find((node) => node !== leader) ?? leader
    await becomes(() => hasAlarm(asked, 'time-ahead'), true)

    assert.match(await asked.ctl('time reset --dry-run'), /would be set back by 80 days/)
    assert(!(await accepts(asked, now() + HOUR)))
    assert.match(await asked.ctl('time reset'), /was set back by 80 days/)
    assert(await accepts(asked, now() + HOUR))
    await publish(asked, { topic: 't', payload: 'right', timestamp: now() })
    assert.equal(await leader.get('topics/t'), 'right')

    await Promise.all(nodes.map((node) => boot(node, 0)))
    assert.equal(await minutesAhead(asked), 0)
    assert.match(await asked.ctl('time reset'), /nothing was changed/)
    await eventually(() => asked.ctl('health'))
  })
