// Networks and disks that fail in part. Arguments select the checks whose names contain them.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'

import { eventually, range, step, ticks } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { hosts, startAll } from './hosts.mjs'

/** @typedef {typeof hosts[number]} Host */

/** The longest time without a write at a sound node. */
const RESUME_S = 15
let writeCount = 0

/** @type {(host: Host, bytes: number) => Promise<boolean>} */
async function write({ url }, bytes) {
  const request = { method: 'PUT', body: 'x'.repeat(bytes), signal: AbortSignal.timeout(10_000) }
  const response = await fetch(`${url}/v1/topics/values/${writeCount++}`, request).catch(() => undefined)
  await response?.text()
  return response?.ok ?? false
}

/**
 * Begins five writes a second at each of `writers`. Fails if a node acknowledges none for `pauseMaxS`, and describes the longest
 * time without any.
 *
 * @type {(writers: Host[], seconds: number, options?: { bytes?: number, pauseMaxS?: number }) => Promise<string>}
 */
async function keepWriting(writers, seconds, { bytes = 2000, pauseMaxS = RESUME_S } = {}) {
  const times = writers.map(() => [Date.now()])
  const clock = ticks(5 * seconds, 200)
  while (!(await clock.next()).done)
    writers.forEach((host, index) => void write(host, bytes).then((isDone) => isDone && times[index].push(Date.now())))
  const pauses = times.flatMap((all) => all.map((time, index) => ((all[index + 1] ?? Date.now()) - time) / 1000))
  const longest = Math.max(...pauses)
  assert(longest < pauseMaxS, `a node has taken no write for ${longest} s`)
  return `no write for at most ${longest.toFixed(1)} s`
}

/** @type {(host: Host) => Promise<{ leader: number, term: number, alarms: { kind: string, detail: string }[] }>} */
const statusAt = ({ url }) => call('GET', `${url}/v1/cluster`)
/** @type {(host: Host) => Promise<boolean>} */
const isReady = async ({ url }) => (await fetch(`${url}/health/ready`)).ok

/** Runs `action` on a new cluster. It may cause one election. @type {(name: string, action: (leader: Host, ...followers: Host[]) => Promise<string>) => Promise<void>} */
async function check(name, action) {
  if (process.argv.length > 2 && !process.argv.slice(2).some((part) => name.includes(part))) return
  await step(name, async () => {
    await startAll(name.replaceAll(/\W+/g, '-'))
    const before = await statusAt(hosts[0])
    const [leader, followers] = [hosts[before.leader - 1], hosts.filter(({ id }) => id !== before.leader)]
    const figures = await action(leader, ...followers)
    const electionCount = (await statusAt(followers[1])).term - before.term
    assert(electionCount <= 1, `${electionCount} elections`)
    await Promise.all(hosts.map((host) => host.kill()))
    return `${figures}; elections: ${electionCount}`
  })
}

await check('an idle cluster', async () => {
  const total = () => hosts.reduce((sum, host) => sum + host.sentBytes(), 0)
  await setTimeout(4_000)
  const before = total()
  await setTimeout(16_000)
  return `${Math.round((total() - before) / 16)} bytes a second between the nodes`
})

await check('the link of the leader loses large packets', async (leader, ...followers) => {
  leader.losePacketsAbove(1450)
  const figures = await keepWriting(followers, 20)
  await eventually(async () => assert.match(JSON.stringify((await statusAt(followers[0])).alarms), /check the MTU/))
  assert(!(await isReady(leader)))
  leader.losePacketsAbove(1500)
  await eventually(async () => assert(await write(leader, 2000)))
  return figures
})

await check('syncs of the state of the leader hang', async (leader, ...followers) => {
  writeFileSync(leader.hangFile, '')
  const figures = await keepWriting(followers, 30, { bytes: 100_000 })
  assert(!(await isReady(leader)))
  rmSync(leader.hangFile)
  await eventually(async () => assert(await write(leader, 2000)))
  return figures
})

await check('the link between the leader and one follower is down', async (leader, follower, third) => {
  follower.cutFrom(leader, true)
  leader.cutFrom(follower, true)
  const figures = await Promise.all([keepWriting([leader, third], 22), keepWriting([follower], 22, { pauseMaxS: 20 })])
  const advice = `node ${third.id} reaches it, so repair the link`
  await eventually(async () => assert.match(JSON.stringify((await statusAt(third)).alarms), new RegExp(advice)))
  follower.cutFrom(leader, false)
  leader.cutFrom(follower, false)
  return `${figures[0]}, and at that follower ${figures[1]}`
})

await check('a link flaps', async (leader, follower, third) => {
  const downSeconds = [1, 3, 6, 16, 3, 16]
  const writing = keepWriting(
    [third],
    downSeconds.reduce((sum, seconds) => sum + seconds + 3, 0),
  )
  for (const seconds of downSeconds) {
    follower.cutFrom(leader, true)
    await setTimeout(1000 * seconds)
    follower.cutFrom(leader, false)
    await setTimeout(3000)
  }
  return writing
})

for (const role of ['follower', 'leader']) {
  await check(`a client writes 4 MB at a ${role} with an uplink of 8 Mbit/s`, async (leader, follower) => {
    const thin = role === 'leader' ? leader : follower
    thin.thin('8mbit')
    const [, figures] = await Promise.all([write(thin, 4_000_000), keepWriting(hosts, 20)])
    thin.thin()
    return figures
  })
}

await check('a node that is cut off ends its feed', async (leader, follower, third) => {
  const feed = await fetch(`${follower.url}/v1/changes?feed=continuous`, { signal: AbortSignal.timeout(60_000) })
  const start = Date.now()
  for (const other of [leader, third]) follower.cutFrom(other, true)
  assert((await feed.text()).split('progress').length <= 2)
  for (const other of [leader, third]) follower.cutFrom(other, false)
  return `after ${((Date.now() - start) / 1000).toFixed(1)} s`
})

await check('a bit flips in the log of the leader', async (leader, ...followers) => {
  // Each append writes the last block again, which would repair it.
  assert(await write(leader, 20_000))
  const path = join(leader.dataDir, 'log/0000000000000001.log')
  const start = readFileSync(path).subarray(0, 4200)
  start[4150] ^= 1
  writeFileSync(path, start, { flag: 'r+' })
  const figures = await keepWriting([leader, ...followers], 15)
  assert.equal((await statusAt(followers[0])).notices?.[0].kind, 'repaired')
  return figures
})

await check('ten minutes of overload', async () => {
  const [end, body, counts] = [Date.now() + 600_000, randomBytes(100_000), { acknowledged: 0, failed: 0 }]
  const writers = range(900).map(async (number) => {
    while (Date.now() < end) {
      const response = await fetch(`${hosts[number % 3].url}/v1/topics/load/${number}`, { method: 'PUT', body }).catch(
        () => undefined,
      )
      await response?.text()
      counts[response?.ok ? 'acknowledged' : 'failed']++
    }
  })
  await Promise.all(writers)
  for (const host of hosts) await eventually(async () => assert(await write(host, 2000)))
  return `${counts.acknowledged} writes of 100 kB acknowledged, ${counts.failed} failed`
})

process.exit()
