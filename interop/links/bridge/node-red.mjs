// Node-RED, with flows that pass messages from one topic of a broker to another.

import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

import { eventually } from '../../support/check.mjs'
import { kill, launch, logTo } from '../../support/sandbox.mjs'

const PROGRAM = fileURLToPath(new URL('node-red/node_modules/node-red/red.js', import.meta.url))

/**
 * With MQTT 5, the nodes of Node-RED pass the user properties of a message on. With 3.1.1 there are none.
 *
 * @param {import('./stage.mjs').Stage} stage
 * @param {{port: number}} broker
 * @param {{from: string, to: string, version: 4 | 5}[]} routes
 */
export async function startNodeRed(stage, { port }, routes) {
  const name = `node-red-${port}`
  const flows = routes.flatMap(({ from, to, version }, index) => {
    const [broker, input, output] = ['broker', 'in', 'out'].map((part) => `${part}-${index}`)
    return [
      { id: broker, type: 'mqtt-broker', broker: '127.0.0.1', port, protocolVersion: version, cleansession: true, keepalive: 60 },
      { id: input, z: 'flow', type: 'mqtt in', broker, topic: from, qos: '1', datatype: 'utf8', inputs: 0, wires: [[output]] },
      { id: output, z: 'flow', type: 'mqtt out', broker, topic: to, qos: '1', wires: [] },
    ]
  })
  mkdirSync(name)
  writeFileSync(`${name}/flows.json`, JSON.stringify([{ id: 'flow', type: 'tab' }, ...flows]))
  // Without an editor and HTTP nodes, it opens no port.
  const settings = { flowFile: 'flows.json', httpAdminRoot: false, httpNodeRoot: false, telemetry: { enabled: false } }
  writeFileSync(`${name}/settings.js`, `module.exports = ${JSON.stringify(settings)}`)
  const process = launch('node', [PROGRAM, '--userDir', name, '--settings', `${name}/settings.js`], logTo(name))
  stage.names.push(name)
  stage.endings.push(() => kill(process))
  await eventually(() => assert.match(readFileSync(`${name}.log`, 'utf8'), /Started flows/), 300)
}
