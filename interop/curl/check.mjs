// The main calls with `curl`, at each node of a cluster. Each line of calls.txt has the expected status and the arguments.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

import mqtt from 'mqtt'

import { step } from '../support/check.mjs'
import { startCluster } from '../support/cluster.mjs'
import { run } from '../support/sandbox.mjs'

const calls = readFileSync(new URL('calls.txt', import.meta.url), 'utf8')
  .trim()
  .split('\n')

for (const node of await startCluster('curl', 3)) {
  await step(`${calls.length} calls at node ${node.id}`, async () => {
    const pump = await mqtt.connectAsync(`mqtt://127.0.0.1:${node.ports.mqtt}`, { clientId: 'pump', reconnectPeriod: 0 })
    for (const call of calls) {
      const line = `curl -sS --noproxy '*' -o /dev/null -w '%{http_code}' ${call.slice(4)}`
      assert.equal(await run('sh', ['-c', `B=${node.url}; ${line}`]), call.slice(0, 3), line)
    }
    await pump.endAsync(true)
  })
}
process.exit()
