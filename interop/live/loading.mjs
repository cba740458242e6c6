// The time and memory of a large copy beside the bare MQTT clients, and the size of the JavaScript. Needs a release build.

import { brotliCompressSync, gzipSync } from 'node:zlib'

import { build } from 'esbuild'

import { write } from '../console/support/data.mjs'
import { range, report } from '../support/check.mjs'
import { run } from '../support/sandbox.mjs'
import { python, root } from './support/clients.mjs'
import { startNodes } from './support/nodes.mjs'

const TOPICS = Number(process.env.TOPICS ?? 100_000)
const ROUNDS = Number(process.env.ROUNDS ?? 5)

for (const [name, external] of Object.entries({ 'without a store': ['./store.js'], 'with a store': [] })) {
  const options = { bundle: true, minify: true, format: 'esm', write: false, external: ['mqtt', ...external] }
  const [{ contents }] = (await build({ entryPoints: [`${root}clients/js/src/index.js`], ...options })).outputFiles
  report(`JavaScript ${name}, KiB with Brotli`, [brotliCompressSync(contents).length / 1024])
  report(`JavaScript ${name}, KiB with gzip`, [gzipSync(contents, { level: 9 }).length / 1024])
}

const [node] = await startNodes('loading', 1)
await write(
  node,
  range(TOPICS).map((index) => ({
    topic: `plants/${index % 100}/${index}`,
    json: { name: `plant ${index}`, water: index % 7, dry: false },
  })),
)
for (const [name, [program, ...parameters]] of Object.entries({
  'Node.js': ['node', '--expose-gc', `${root}interop/live/support/load.mjs`],
  Python: [...python, `${root}interop/live/support/load.py`],
})) {
  const load = async (client) => JSON.parse(await run(program, [...parameters, client, node.ports.mqtt, TOPICS]))
  const rounds = []
  while (rounds.length < ROUNDS) rounds.push([await load('bare'), await load('live')])
  report(
    `${name}: bare client, s`,
    rounds.map(([bare]) => bare.seconds),
  )
  report(
    `${name}: library / bare client`,
    rounds.map(([bare, live]) => live.seconds / bare.seconds),
  )
  report(
    `${name}: bytes for each topic`,
    rounds.map(([, live]) => live.bytes / TOPICS),
  )
}
process.exit()
