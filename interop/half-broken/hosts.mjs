// Three nodes, each in a network namespace of its own. The link between nodes is apart from that to the clients, and can fail in part.
//
//   node N: peer0 198.18.0.N ── bridge in the namespace `switch`
//           client0 198.19.N.2 ── this machine's namespace

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'

import { eventually, range } from '../support/check.mjs'
import { call } from '../support/http.mjs'
import { directory, kill, launch, logTo } from '../support/sandbox.mjs'

const IDS = range(3).map((index) => index + 1)
const PREFIX = `banyan${process.pid}`
const SWITCH = `${PREFIX}-switch`

/** @type {(program: string, parameters: string) => string} */
const command = (program, parameters) => execFileSync(program, parameters.split(' '), { encoding: 'utf8' })

const library = join(directory, 'faults.so')
command('cc', `-shared -fPIC -o ${library} ${join(import.meta.dirname, 'faults.c')}`)
command('ip', `netns add ${SWITCH}`)
process.on('exit', () => command('ip', `netns delete ${SWITCH}`))
command('ip', `-n ${SWITCH} link add br0 up type bridge`)

class Host {
  /** @type {import('node:child_process').ChildProcess | undefined} */
  process
  dataDir = ''

  /** @param {number} id */
  constructor(id) {
    this.id = id
    this.namespace = `${PREFIX}-${id}`
    this.address = `198.19.${id}.2`
    this.url = `http://${this.address}:8080`
    /** While this file exists, syncs of its state hang. */
    this.hangFile = join(directory, `hang-${id}`)
    const outer = `by${process.pid}-${id}`
    command('ip', `netns add ${this.namespace}`)
    command('ip', `-n ${SWITCH} link add port${id} up master br0 type veth peer name peer0 netns ${this.namespace}`)
    command('ip', `link add ${outer} up type veth peer name client0 netns ${this.namespace}`)
    // A namespace outlives its name while it has sockets, and its link would take the packets of the next run.
    process.on('exit', () => [`link delete ${outer}`, `netns delete ${this.namespace}`].forEach((one) => command('ip', one)))
    command('ip', `address add 198.19.${id}.1/24 dev ${outer}`)
    this.ip(`address add 198.18.0.${id}/24 dev peer0`)
    this.ip(`address add ${this.address}/24 dev client0`)
    // Otherwise the kernel passes large segments between namespaces, and never makes packets of them.
    for (const link of ['lo up', 'client0 up', 'peer0 up gso_max_segs 1']) this.ip(`link set ${link}`)
  }

  /** @param {string} parameters */
  ip(parameters) {
    return command('ip', `-n ${this.namespace} ${parameters}`)
  }

  /**
   * @param {string} name of the cluster
   * @param {{ settings?: string, variables?: Record<string, string>, cgroup?: string }} [options] the variables of `faults.c`, and the
   *   directory of a control group to run in
   */
  async start(name, { settings = '--checkpoint-bytes=1048576 --scrub-s=10', variables, cgroup } = {}) {
    this.dataDir = join(directory, `${name}-${this.id}`)
    const line = [
      cgroup ? `echo $$ > ${cgroup}/cgroup.procs &&` : '',
      // `ip netns exec` would hide the control group.
      `exec nsenter --net=/run/netns/${this.namespace} banyan ${settings}`,
      `--node-id=${this.id} --data-dir=${this.dataDir} --bootstrap --members=${IDS.map((id) => `${id}@198.18.0.${id}:7400`)}`,
      `--peer=198.18.0.${this.id}:7400 --http=${this.address}:8080 --mqtt=${this.address}:1883`,
      '--allow-anonymous --insecure-peers --disk-reserve-bytes=0',
    ]
    const environment = { LD_PRELOAD: library, HANG_WHILE: this.hangFile, ...variables }
    this.process = launch('sh', ['-c', line.join(' ')], logTo(`${name}-${this.id}`), environment)
    await eventually(() => call('GET', `${this.url}/health/live`))
  }

  kill() {
    return kill(this.process)
  }

  /** Packets above this size are lost in both directions, and no sender is notified. @param {number} bytes */
  losePacketsAbove(bytes) {
    command('ip', `-n ${SWITCH} link set port${this.id} mtu ${bytes}`)
  }

  /** @param {string} [rate] of its uplink, as for `tc`; without it, the link is fast again */
  thin(rate) {
    const queue = rate ? `tbf rate ${rate} burst 32k latency 50ms` : 'pfifo'
    command('tc', `-n ${this.namespace} qdisc replace dev peer0 root ${queue}`)
  }

  /** Drops the packets from `other`, or passes them again. @type {(other: Host, isCut: boolean) => void} */
  cutFrom(other, isCut) {
    // The sender learns nothing, because its packets go to an address of Ethernet that nobody has.
    other.ip(
      isCut ? `neigh replace 198.18.0.${this.id} lladdr 02:00:00:00:00:00 dev peer0` : `neigh del 198.18.0.${this.id} dev peer0`,
    )
  }

  /** The bytes that it has sent to other nodes, with the headers of Ethernet. */
  sentBytes() {
    return Number(JSON.parse(this.ip('-json -stats link show peer0'))[0].stats64.tx.bytes)
  }
}

export const hosts = IDS.map((id) => new Host(id))

/** Starts a new cluster. @type {(name: string, settings?: string) => Promise<void>} */
export async function startAll(name, settings) {
  await Promise.all(hosts.map((host) => host.start(name, { settings })))
  for (const { url } of hosts) await eventually(() => call('GET', `${url}/health/ready`))
}
