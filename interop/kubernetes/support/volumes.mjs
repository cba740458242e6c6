// The volumes of pods, as folders with the owners and modes that the kubelet gives them.

import { chmodSync, chownSync, mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

import { directory } from '../../support/sandbox.mjs'
import { api, CORE } from './control-plane.mjs'

/**
 * The folder of a claim. A new claim of the same name has another one. Throws while the claim is missing or is being deleted.
 *
 * @param {string} name
 */
export async function folderOfClaim(name) {
  const { metadata } = await api('GET', `${CORE}/persistentvolumeclaims/${name}`)
  if (metadata.deletionTimestamp) throw new Error(`the claim ${name} is being deleted`)
  return join(directory, 'claims', `${name}-${metadata.uid}`)
}

/**
 * Creates or updates the folder of a volume, and returns it.
 *
 * @type {(pod: any, volume: any) => Promise<string>}
 */
export async function prepareVolume(pod, { name, persistentVolumeClaim, secret, configMap }) {
  const group = pod.spec.securityContext.fsGroup
  if (persistentVolumeClaim) {
    const folder = await folderOfClaim(persistentVolumeClaim.claimName)
    mkdirSync(join(folder, 'lost+found'), { recursive: true })
    chownSync(folder, 0, group)
    chmodSync(folder, 0o2775)
    await api('PATCH', `${CORE}/persistentvolumeclaims/${persistentVolumeClaim.claimName}/status`, { status: { phase: 'Bound' } })
    return folder
  }
  const folder = join(directory, 'pods', pod.metadata.uid, name)
  mkdirSync(folder, { recursive: true })
  const { data } = await api('GET', secret ? `${CORE}/secrets/${secret.secretName}` : `${CORE}/configmaps/${configMap.name}`)
  const { defaultMode, items = Object.keys(data).map((key) => ({ key, path: key })) } = secret ?? configMap
  for (const { key, path } of items) {
    const next = join(folder, '..next')
    writeFileSync(next, data[key], { encoding: secret ? 'base64' : 'utf8', mode: defaultMode })
    chownSync(next, 0, group)
    renameSync(next, join(folder, path))
  }
  return folder
}
