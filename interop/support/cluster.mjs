// Banyan nodes on loopback. `interop/run` puts `banyan` and `banyanctl` in PATH.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

import { eventually, range } from './check.mjs'
import { call, tokens } from './http.mjs'
import { freePort, kill, launch, logTo, run } from './sandbox.mjs'

export class Node {
  /** @type {import('node:child_process').ChildProcess | undefined} */
  process
  /** @type {string[]} */
  members = []
  /** @type {string[]} */
  flags = []
  /** @type {Record<string, string>} */
  variables = {}

  /**
   * @param {string} cluster
   * @param {number} id
   * @param {number[]} ports
   */
  constructor(cluster, id, [http, mqtt, peer]) {
    this.id = id
    this.name = `${cluster}-${id}`
    this.ports = { http, mqtt, peer }
    this.url = `http://127.0.0.1:${http}`
    /** The database that the checks use. */
    this.home = `${this.url}/couch/home`
    this.identity = [`--node-id=${id}`, `--data-dir=${this.name}`]
  }

  async start() {
    const listeners = Object.entries(this.ports).map(([name, port]) => `--${name}=127.0.0.1:${port}`)
    const settings = ['--bootstrap', `--members=${this.members}`, '--cors-origins=http://localhost:*', '--disk-reserve-bytes=0']
    this.process = launch('banyan', [...this.identity, ...listeners, ...settings, ...this.flags], logTo(this.name), this.variables)
    await eventually(() => call('GET', `${this.url}/health/ready`))
  }

  kill() {
    return kill(this.process)
  }

  /** @param {string} command the arguments of `banyanctl`, separated by spaces */
  ctl(command) {
    const login = tokens.has(this.url) ? [`--token=${tokens.get(this.url)}`] : []
    return run('banyanctl', [`--endpoint=${this.url}`, ...login, ...command.split(' ')])
  }

  /** @param {string} path below `/v1` */
  get(path) {
    return call('GET', `${this.url}/v1/${path}`)
  }

  /** Resident memory in MiB, now and at its highest. Needs Linux. */
  memory() {
    const status = readFileSync(`/proc/${this.process?.pid}/status`, 'utf8')
    const [now, peak] = [/VmRSS:\s+(\d+)/, /VmHWM:\s+(\d+)/].map((field) => Number(field.exec(status)?.[1]) >> 10)
    return { now, peak }
  }
}

/**
 * Returns nodes that have not started yet.
 *
 * @type {(name: string, size: number, flags?: string[]) => Promise<Node[]>}
 */
export async function createCluster(name, size, flags = []) {
  const nodes = await Promise.all(range(size).map(async (index) => new Node(name, index + 1, await Promise.all(range(3).map(freePort)))))
  const members = nodes.map(({ id, ports }) => `${id}@127.0.0.1:${ports.peer}`)
  return nodes.map((node) => Object.assign(node, { flags, members }))
}

/** @type {(name: string, size: number, snapshot?: string, flags?: string[]) => Promise<Node[]>} */
export async function startCluster(name, size, snapshot, flags) {
  const nodes = await createCluster(name, size, flags)
  for (const node of nodes) {
    const members = node.members.map((member) => `--member=${member}`)
    if (snapshot) await node.ctl(['snapshot restore', snapshot, ...node.identity, ...members].join(' '))
  }
  await Promise.all(nodes.map((node) => node.start()))
  return nodes
}

/** Starts `banyan playground --demo`, and reads its output as a user would. */
export async function startPlayground() {
  const ports = await Promise.all(range(9).map(freePort))
  const flags = ['http', 'mqtt', 'peer'].map((name, index) => `--${name}=${ports[3 * index]}`)
  let output = ''
  launch('banyan', ['playground', '--demo', ...flags], ['ignore', 'pipe', 'inherit']).stdout?.on(
    'data',
    (text) => (output += text),
  )
  /** @type {(pattern: RegExp) => Promise<string>} */
  const printed = (pattern) => eventually(() => pattern.exec(output)?.[1] ?? assert.fail(`no ${pattern} in: ${output}`))
  const address = await printed(/^Console: (\S+)/m)
  const pids = new Map()
  for (const index of range(3)) pids.set(index, Number(await printed(new RegExp(`^ +${index + 1} +(\\d+) `, 'm'))))
  // The nodes would stop by themselves, but write to their directory while it is being removed.
  process.prependListener('exit', () => pids.forEach((pid) => process.kill(pid, 'SIGKILL')))
  const nodes = range(3).map((index) => ({
    url: `http://127.0.0.1:${ports[0] + index}`,
    kill: async () => process.kill(pids.get(index), 'SIGKILL') && pids.delete(index),
    start: async () =>
      launch('sh', ['-c', `exec ${await printed(new RegExp(`node ${index + 1} .*To restart.*\n\n(.*)\n`))}`], 'ignore'),
  }))
  return { address, nodes }
}

/** @type {(nodes: Node[]) => Promise<Node>} */
export const leaderOf = (nodes) =>
  eventually(async () => {
    const { leader } = await nodes[0].get('cluster')
    return nodes.find(({ id }) => id === leader) ?? assert.fail('no leader')
  })

/** @type {(nodes: Node[], seconds?: number) => Promise<string>} */
export const equalDigests = (nodes, seconds) =>
  eventually(async () => {
    const digests = await Promise.all(nodes.map(async ({ home }) => (await call('GET', `${home}?digest=true`)).digest))
    assert(digests[0] && new Set(digests).size === 1, `digests differ: ${digests}`)
    return digests[0]
  }, seconds)

/** @type {(nodes: Node[]) => Promise<void>} */
export const untilUpgraded = (nodes) =>
  eventually(async () => {
    for (const member of (await nodes[0].get('cluster')).members) assert.equal(member.feature_level, member.feature_level_max)
  })
