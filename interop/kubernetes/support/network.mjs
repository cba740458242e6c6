// Addresses of pods, their names, and the Service. The suite runs in network and mount namespaces of its own.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'

import { directory, run } from '../../support/sandbox.mjs'
import { list } from './control-plane.mjs'

export const HOSTS_FILE = join(directory, 'hosts')
const GATEWAY = '10.244.0.1'

let lastPod = 1
let turn = 0
/** @type {string[]} */
let readyAddresses = []

/** @param {string} script */
const shell = (script) => run('sh', ['-ec', script])

export async function startNetwork() {
  assert.equal(process.pid, 1, 'this suite changes /run and the network: start it with `interop/run kubernetes`')
  await shell(`mount -t tmpfs tmpfs /run
    ip link set lo up
    ip link add pods address 02:00:00:00:00:01 up type bridge
    ip address add ${GATEWAY}/24 dev pods`)
  writeFileSync(HOSTS_FILE, '')
  for (const port of [8443, 8883]) {
    createServer((client) => {
      const address = readyAddresses[turn++ % readyAddresses.length]
      if (address) pipeline(client, connect(port, address), client, () => {})
      else client.destroy()
    }).listen(port)
  }
}

/** Creates a network namespace with an address that no pod has had. The address is also its name. */
export async function addAddress() {
  const number = ++lastPod
  const address = `10.244.0.${number}`
  await shell(`ip netns add ${address}
    ip link add pod${number} master pods up type veth peer eth0 netns ${address}
    ip -n ${address} address add ${address}/24 dev eth0
    ip -n ${address} link set eth0 up
    ip -n ${address} link set lo up`)
  return address
}

/** @param {string} address */
export const removeAddress = (address) => shell(`ip netns delete ${address}`)

export async function followEndpoints() {
  const [lines, ready] = /** @type {string[][]} */ ([[], []])
  for (const { metadata, endpoints } of await list('/apis/discovery.k8s.io/v1/namespaces/plant/endpointslices')) {
    const service = `${metadata.labels['kubernetes.io/service-name']}.plant.svc`
    const isHeadless = 'service.kubernetes.io/headless' in metadata.labels
    if (!isHeadless) lines.push(`${GATEWAY} ${service}`)
    for (const { addresses, hostname, conditions } of endpoints ?? []) {
      if (conditions.ready && isHeadless) lines.push(`${addresses[0]} ${hostname}.${service}.cluster.local`)
      if (conditions.ready && !isHeadless) ready.push(addresses[0])
    }
  }
  readyAddresses = ready
  // In place, because it is mounted in the pods.
  writeFileSync(HOSTS_FILE, `${lines.join('\n')}\n`.padEnd(2048), { flag: 'r+' })
}
