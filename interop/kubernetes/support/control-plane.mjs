// etcd, the API server and the controller manager, on loopback.

import { randomUUID } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

import { eventually } from '../../support/check.mjs'
import { directory, launch, logTo, run } from '../../support/sandbox.mjs'
import { send } from './request.mjs'

export const KUBECONFIG = join(directory, 'kubeconfig')
/** The path of the objects that the kubelet uses. */
export const CORE = '/api/v1/namespaces/plant'
export const MACHINE = 'machine'

const SERVER = 'https://127.0.0.1:6443'
const CA = join(directory, 'kubernetes/ca.crt')
const token = randomUUID()

/** @type {(method: string, path: string, body?: unknown) => Promise<any>} */
export async function api(method, path, body) {
  const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
  const json = JSON.stringify(body) ?? ''
  const headers = { Authorization: `Bearer ${token}`, 'Content-Type': type, 'Content-Length': Buffer.byteLength(json) }
  return JSON.parse(await send(SERVER + path, { method, headers, ca: readFileSync(CA) }, json))
}

/** @type {(path: string) => Promise<any[]>} */
export const list = async (path) => (await api('GET', path)).items

/** @type {(program: string, flags: string) => unknown} */
const start = (program, flags) => launch(program, flags.split(/\s+/), logTo(program))

export async function startControlPlane() {
  await run('banyanctl', ['cert', 'ca', 'kubernetes'])
  await run('banyanctl', ['cert', 'server', 'kubernetes', 'api', '--host', '127.0.0.1'])
  writeFileSync(join(directory, 'tokens.csv'), `${token},admin,admin,system:masters\n`)
  const config = {
    clusters: [{ name: 'test', cluster: { server: SERVER, 'certificate-authority': CA } }],
    users: [{ name: 'test', user: { token } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test', namespace: 'plant' } }],
    'current-context': 'test',
  }
  writeFileSync(KUBECONFIG, JSON.stringify(config), { mode: 0o600 })

  start('etcd', '--data-dir=etcd --unsafe-no-fsync')
  start(
    'kube-apiserver',
    `--etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=10.244.0.1 --token-auth-file=tokens.csv
    --tls-cert-file=kubernetes/api.crt --tls-private-key-file=kubernetes/api.key --service-cluster-ip-range=10.96.0.0/24
    --service-account-issuer=test --service-account-key-file=kubernetes/api.crt --service-account-signing-key-file=kubernetes/api.key`,
  )
  const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' }
  await eventually(() => api('POST', '/api/v1/namespaces', { metadata: { name: 'plant', labels } }))
  await api('POST', '/api/v1/nodes', { metadata: { name: MACHINE } })
  start(
    'kube-controller-manager',
    `--kubeconfig=kubeconfig --leader-elect=false --secure-port=0
    --controllers=statefulset,job,endpointslice,disruption,garbagecollector,pvc-protection,serviceaccount`,
  )
  await eventually(() => api('GET', `${CORE}/serviceaccounts/default`))
}
