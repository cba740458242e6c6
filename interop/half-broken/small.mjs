// A node with 512 MiB of memory on a host with 128 processors. The kernel ends it if it takes more.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'

import { createAdmin } from '../support/admin.mjs'
import { eventually, range, step } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { hosts, startAll } from './hosts.mjs'

const MIB = 1024 * 1024
const PASSWORD = 'the password of each device'
const [first, , small] = hosts

// Version 1 of control groups has a hierarchy for each controller.
const ownGroup = /:memory:(.*)/.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1]
const cgroup = `/sys/fs/cgroup${ownGroup ? `/memory${ownGroup}` : ''}/banyan${process.pid}`
mkdirSync(cgroup)
writeFileSync(`${cgroup}/${ownGroup ? 'memory.limit_in_bytes' : 'memory.max'}`, `${512 * MIB}`)
if (existsSync(`${cgroup}/memory.swap.max`)) writeFileSync(`${cgroup}/memory.swap.max`, '0')

/** Runs `action` on the small node, and describes its largest memory. @type {(action: () => Promise<unknown>) => Promise<string>} */
async function measure(action) {
  await small.start('small', { settings: '', variables: { PROCESSORS: '128', SYNC_DELAY_MS: '900' }, cgroup })
  await action()
  const peak = /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${small.process?.pid}/status`, 'utf8'))?.[1]
  await small.kill()
  return `at most ${Math.round(Number(peak) / 1024)} MiB`
}

/** @type {() => Promise<void>} */
async function untilReady() {
  while (!(await fetch(`${small.url}/health/ready`)).ok) await setTimeout(500)
}

try {
  await startAll('small', '')
  await createAdmin([first], PASSWORD, 'observe')
  const users = range(100).map((number) => `device-${number}`)
  for (const user of users) await call('PUT', `${first.url}/v1/security/users/${user}`, { password: PASSWORD })
  await small.kill()

  await step('a storm of logins', () =>
    measure(async () => {
      await untilReady()
      const logins = users.map(async (user) => {
        const headers = { authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}` }
        assert.match(await (await fetch(`${small.url}/v1/security/me`, { headers })).text(), new RegExp(`"${user}"`))
      })
      await Promise.all(logins)
    }),
  )

  await step('a return to 240 MiB of log, on a slow disk', async () => {
    for (const number of range(960)) {
      const body = randomBytes(MIB / 4)
      await eventually(async () => assert((await fetch(`${first.url}/v1/topics/values/${number}`, { method: 'PUT', body })).ok))
    }
    return measure(untilReady)
  })
} finally {
  await small.kill()
  rmdirSync(cgroup)
}

process.exit()
