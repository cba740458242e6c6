// Plays scheduler and kubelet. A node that a real kubelet would restart or kill fails the suite.

import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'

import { startContainer } from './container.mjs'
import { api, CORE, list, MACHINE } from './control-plane.mjs'
import { addAddress, followEndpoints, removeAddress } from './network.mjs'
import { send } from './request.mjs'
import { prepareVolume } from './volumes.mjs'

/** @import { Container } from './container.mjs' */

const POLL_MS = 300

/**
 * The running nodes by the name of their pod.
 *
 * @type {Map<string, { address: string, isReady: boolean }>}
 */
export const nodes = new Map()
/** @type {Map<string, any>} */
let podsById = new Map()

export async function runKubelet() {
  for (;;) {
    const known = podsById
    podsById = new Map((await list(`${CORE}/pods`)).map((pod) => [pod.metadata.uid, pod]))
    for (const [id, pod] of podsById) if (!known.has(id)) void runPod(pod)
    await followEndpoints()
    await setTimeout(POLL_MS)
  }
}

/** @param {any} pod */
const isWanted = ({ metadata }) => podsById.has(metadata.uid) && !podsById.get(metadata.uid).metadata.deletionTimestamp

/** @type {(pod: any, method: string, part: string, body: unknown) => Promise<unknown>} */
const change = (pod, method, part, body) =>
  // The pod may be gone, or may have a successor.
  api(method, `${CORE}/pods/${pod.metadata.name}${part}`, body).catch((error) =>
    assert.ok([404, 409, 422].includes(error.status), error),
  )

/** @type {(pod: any, status: object) => Promise<unknown>} */
const report = (pod, status) => change(pod, 'PATCH', '/status', { metadata: { uid: pod.metadata.uid }, status })

/** @param {any} pod */
async function runPod(pod) {
  const { name, uid } = pod.metadata
  const folders = await waitForVolumes(pod)
  if (!folders) return
  await change(pod, 'POST', '/binding', { metadata: { name, uid }, target: { name: MACHINE } })
  const address = await addAddress()
  const container = await startContainer(pod, address, folders)
  await report(pod, { phase: 'Running', podIP: address, podIPs: [{ ip: address }] })
  if (pod.spec.restartPolicy === 'Always') await runNode(pod, address, container)
  await report(pod, { phase: (await container.exitCode) === 0 ? 'Succeeded' : 'Failed' })
  await removeAddress(address)
  while (isWanted(pod)) await setTimeout(POLL_MS)
  await change(pod, 'DELETE', '', { gracePeriodSeconds: 0, preconditions: { uid } })
}

/** @type {(pod: any) => Promise<Record<string, string> | undefined>} */
async function waitForVolumes(pod) {
  /** @param {any} volume */
  const prepare = async (volume) => [volume.name, await prepareVolume(pod, volume)]
  while (isWanted(pod)) {
    try {
      return Object.fromEntries(await Promise.all(pod.spec.volumes.map(prepare)))
    } catch (error) {
      await report(pod, { conditions: [{ type: 'PodScheduled', status: 'False', message: String(error) }] })
      await setTimeout(POLL_MS)
    }
  }
}

/** @type {(pod: any, address: string, container: Container) => Promise<void>} */
async function runNode(pod, address, container) {
  const { name } = pod.metadata
  const node = { address, isReady: false }
  nodes.set(name, node)
  void runProbes(pod, node)
  void updateConfigMaps(pod)
  while (isWanted(pod)) {
    assert.ok(container.isRunning(), `${name} has ended by itself`)
    await setTimeout(POLL_MS)
  }
  // A deletion by force stands for the loss of the machine.
  if (podsById.get(pod.metadata.uid)?.metadata.deletionGracePeriodSeconds) {
    const late = setTimeout(pod.spec.terminationGracePeriodSeconds * 1000, 'not within its grace period')
    await setTimeout(pod.spec.containers[0].lifecycle.preStop.sleep.seconds * 1000)
    container.signal('SIGTERM')
    assert.deepEqual([name, await Promise.race([container.exitCode, late])], [name, 0])
  }
  container.signal('SIGKILL')
  if (nodes.get(name) === node) nodes.delete(name)
}

/**
 * A real kubelet takes a minute or more, and has a schedule for each pod.
 *
 * @param {any} pod
 */
async function updateConfigMaps(pod) {
  while (isWanted(pod)) {
    for (const volume of pod.spec.volumes) if (volume.configMap) await prepareVolume(pod, volume)
    await setTimeout(5000 + Math.random() * 10_000)
  }
}

/** @type {(pod: any, node: { address: string, isReady: boolean }) => Promise<void>} */
async function runProbes(pod, node) {
  const [{ ports, startupProbe, livenessProbe, readinessProbe }] = pod.spec.containers
  /**
   * Yields true after each success, and false after enough failures.
   *
   * @param {any} probe
   */
  async function* results({ httpGet, timeoutSeconds, periodSeconds, failureThreshold }) {
    const { containerPort } = ports.find((/** @type {any} */ port) => port.name === httpGet.port)
    const url = `${httpGet.scheme}://${node.address}:${containerPort}${httpGet.path}`
    for (let failures = 0; isWanted(pod); await setTimeout(periodSeconds * 1000)) {
      const sent = send(url, { agent: false, rejectUnauthorized: false, signal: AbortSignal.timeout(timeoutSeconds * 1000) })
      failures = await sent.then(() => 0).catch(() => failures + 1)
      if (failures === 0 || failures >= failureThreshold) yield failures === 0
    }
  }
  assert.notEqual((await results(startupProbe).next()).value, false, `${pod.metadata.name} has not started`)
  void (async () => {
    for await (const isAlive of results(livenessProbe)) assert.ok(isAlive, `${pod.metadata.name} does not answer`)
  })()
  for await (const isReady of results(readinessProbe)) {
    if (isReady === node.isReady) continue
    node.isReady = isReady
    await report(pod, { conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime: new Date() }] })
  }
}
