// The libraries connect over TLS, and report a certificate that they cannot verify.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

import { connect } from '../../clients/js/src/index.js'
import { eventually, PATIENCE_MS, step } from '../support/check.mjs'
import { directory, freePort, run } from '../support/sandbox.mjs'
import { python } from './support/clients.mjs'
import { startNodes } from './support/nodes.mjs'

const PYTHON = `import ssl, sys
from banyan_live.blocking import connect
with connect(sys.argv[1], tls=ssl.create_default_context(cafile=sys.argv[2]), timeout=int(sys.argv[3]) / 1000) as db:
    db.put("large", bytes(1_000_000))
    db.put("python", sys.argv[1])
    print(db.live("python")["python"].value, end="")`

const CLIENTS = {
  python: (url, ca, timeout) => run(python[0], [...python.slice(1), '-c', PYTHON, url, ca, timeout]),
  async node(url, ca, timeout) {
    const db = connect(url, { mqtt: { ca: readFileSync(`${directory}/${ca}`) }, timeout })
    return db
      .put('node', url)
      .then(async () => (await db.get('node')).value)
      .finally(() => db.close())
  },
}

for (const command of ['ca own', 'ca other', 'server own node --host localhost'])
  await run('banyanctl', ['cert', ...command.split(' ')])
const [mqtts, https] = [await freePort(), await freePort()]
const flags = `--mqtts=127.0.0.1:${mqtts} --https=127.0.0.1:${https} --tls-certificate=own/node.crt --tls-key=own/node.key`
await startNodes('tls', 1, undefined, flags.split(' '))

for (const [name, writeAndRead] of Object.entries(CLIENTS)) {
  for (const url of [`mqtts://localhost:${mqtts}`, `wss://localhost:${https}`]) {
    await step(`${name} at ${url}`, async () => {
      assert.equal(await writeAndRead(url, 'own/ca.crt', PATIENCE_MS), url)
      // The error comes with the timeout, and names the certificate only if a handshake has ended by then.
      let timeout = 500
      await eventually(() => assert.rejects(writeAndRead(url, 'other/ca.crt', (timeout *= 2)), /Unavailable.*certificate/))
    })
  }
}
process.exit()
