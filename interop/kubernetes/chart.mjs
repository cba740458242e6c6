// Lints and renders the Helm chart, without a cluster.

import assert from 'node:assert/strict'
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { step } from '../support/check.mjs'
import { directory, run } from '../support/sandbox.mjs'

const CHART = fileURLToPath(new URL('../../ops/helm/banyan', import.meta.url))
const KUBERNETES = '--kube-version=1.30.0'

/** @type {(values: string, file?: string, kubernetes?: string) => Promise<string>} */
const render = (values, file = 'secrets-values.yaml', kubernetes = KUBERNETES) =>
  run('helm', ['template', 'plant', CHART, kubernetes, `--values=${CHART}/ci/${file}`, `--set=${values}`])

/** @type {(manifests: string, pattern: RegExp) => string} */
const find = (manifests, pattern) => pattern.exec(manifests)?.[1] ?? assert.fail(`the chart contains no ${pattern}`)

/** @type {(manifests: string, kind: string) => string} */
const resource = (manifests, kind) => find(manifests, new RegExp(`\nkind: ${kind}\n([^]*?)(\n---|$)`))

for (const file of readdirSync(join(CHART, 'ci'))) {
  await step(`${file} passes the lint, and gives valid settings`, async () => {
    await run('helm', ['lint', '--strict', CHART, KUBERNETES, `--values=${CHART}/ci/${file}`])
    const manifests = await render('', file)
    const [settings, nodes] = [/banyan.toml: \|\n((?: {4}.*\n)+)/, /nodes: \|\n((?: {4}.*\n)+)/].map((key) =>
      find(manifests, key),
    )
    const address = `plant-banyan-0${find(manifests, /\$\(POD_NAME\)(.*)/)}`
    assert.ok(nodes.includes(address))
    writeFileSync(join(directory, 'nodes'), nodes)
    writeFileSync(join(directory, 'banyan.toml'), `peer_advertise = "${address}"\n${settings.replace('/etc/banyan/config/', '')}`)
    await run('banyan', ['config', 'check', 'banyan.toml'])
  })
}

await step('the chart has the version of the program, and its alert rules', async () => {
  const manifests = await render('', 'everything-values.yaml')
  assert.equal(await run('banyan', ['--version']), `banyan ${find(manifests, /version: "(.*)"/)}\n`)
  assert.match(manifests, /banyan_ready\{job="plant-banyan", namespace=/)
})

await step('new settings restart the pods, and scaling does not', async () => {
  const rendered = await Promise.all(['', 'replicas=5,members=4', 'settings.drain_rate=9'].map((values) => render(values)))
  const [usual, scaled, changed] = rendered.map((manifests) => find(manifests, /checksum\/pod: (.*)/))
  assert.deepEqual([scaled === usual, changed === usual], [true, false])
})

// Earlier images refuse the setting `memory_bytes`, also as a variable.
await step('the memory limit is that of the container, and the setting appears only on request', async () => {
  const [limited, unlimited] = await Promise.all(
    ['resources.limits.memory=3Gi', 'resources.limits=null,resources.requests.memory=3Gi'].map((values) => render(values)),
  )
  assert.match(resource(limited, 'StatefulSet'), /limits:\s+memory: 3Gi/)
  assert.doesNotMatch(resource(unlimited, 'StatefulSet'), /limits:/)
  assert.doesNotMatch(limited + unlimited, /memory_bytes/i)
  assert.match(await render('resources.limits=null,settings.memory_bytes=2G'), /memory_bytes = "2G"/)
})

await step('a recovery changes nothing unless it is confirmed, and a restored claim is kept', async () => {
  assert.match(await render('stopped=true,recover.pod=plant-banyan-2'), /--dry-run[^]*claimName: data-plant-banyan-2/)
  assert.match(await render('stopped=true,restore.file=a,backup.claim=b'), /resource-policy: keep/)
})

await step('readiness outlasts stale DNS where Kubernetes ignores minReadySeconds', async () => {
  assert.match(await render('', undefined, '--kube-version=1.33.4-vendor.1'), /initialDelaySeconds: 30/)
  assert.doesNotMatch(await render('', undefined, '--kube-version=1.34.0-vendor.1'), /initialDelaySeconds/)
  assert.match(await render('probes.readiness.initialDelaySeconds=0'), /initialDelaySeconds: 0/)
})

await step('with a public CA, backups and Prometheus need no ca.crt', async () => {
  for (const publicCa of [false, true]) {
    const manifests = await render(`tls.publicCa=${publicCa},tls.serverSecret=acme`, 'everything-values.yaml')
    for (const kind of ['CronJob', 'ServiceMonitor']) {
      assert.equal(resource(manifests, kind).includes('ca.crt'), !publicCa, kind)
    }
    assert.match(manifests, /alert: BanyanBackupOld/)
  }
})

await step('all pods get the account, the labels and the affinity', async () => {
  const manifests = await render('stopped=true,recover.pod=plant-banyan-0', 'everything-values.yaml')
  for (const kind of ['StatefulSet', 'CronJob', 'Job']) {
    const text = resource(manifests, kind)
    assert.match(text, /serviceAccountName: "plant-banyan"[^]*nodeAffinity/)
    assert.equal(text.match(/site: north/g)?.length, 2, `the ${kind} and its pod have the label, and no selector`)
    assert.equal(/example.org\/rack[^]*kubernetes.io\/hostname/.test(text), kind === 'StatefulSet')
  }
  assert.match(resource(manifests, 'ServiceAccount'), /role: database[^]* name: plant-banyan/)
  assert.deepEqual(resource(manifests, 'ServiceMonitor').match(/release: .*/g), ['release: prometheus'])

  const existing = await render('serviceAccount.name=ours')
  assert.match(existing, /serviceAccountName: "ours"/)
  assert.doesNotMatch(existing, /kind: ServiceAccount/)
})

await step('a Job applies the definitions after each upgrade, unless the pods are stopped', async () => {
  const manifests = await render('', 'everything-values.yaml')
  assert.match(JSON.parse(find(manifests, /definitions.toml: (.*)/)), /^\[roles.reader]\n[^]*file = "ann" }\n$/)
  assert.match(resource(manifests, 'Job'), /post-upgrade[^]*--login=admin[^]*--yes[^]*"banyan-passwords"[^]*"banyan-admin"/)
  assert.match(await render('definitions.tokenSecret=t', 'everything-values.yaml'), /secretName: "t"[^]*key: "token"/)
  assert.doesNotMatch(await render('stopped=true', 'everything-values.yaml'), /definitions/)
})

await step('the values of an earlier chart can be reused', async () => {
  assert.equal(
    await render('serviceAccount=null,affinity=null,commonLabels=null,definitions=null,tls.publicCa=null'),
    await render(''),
  )
})

await step('wrong values are refused with their remedy', async () => {
  for (const [values, reason] of Object.entries({
    'replica=5': /dditional propert/,
    'replicas=0': /schema/,
    'members=4': /must not exceed/,
    'image.repository=': /set image.repository/,
    'admin.secret=': /set admin.secret/,
    'tls.peerSecret=': /need certificates/,
    'settings.data_dir=/x': /the chart determines/,
    'settings.tls_client_certificates=required': /set plaintext.http/,
    'tls.publicCa=true': /needs serverName/,
    'commonLabels.app\\.kubernetes\\.io/name=x': /remove it from commonLabels/,
    'backup.enabled=true': /set backup.claim/,
    'monitoring.enabled=true': /set monitoring.tokenSecret/,
    'restore.file=a,backup.claim=b': /need stopped=true/,
    'stopped=true,recover.pod=plant-banyan-3': /would not be a member/,
    'stopped=true,recover.pod=other-2': /the name of a pod/,
  })) {
    await assert.rejects(render(values), { stderr: reason })
  }
})
