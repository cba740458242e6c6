// The libraries connect over TLS, and report a certificate that they cannot verify.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

import { connect } from '../../clients/js/src/index.js'
import { step } from '../support/check.mjs'
import { directory, freePort, run } from '../support/sandbox.mjs'
import { python } from './support/clients.mjs'
import { startNodes } from './support/nodes.mjs'

const PYTHON = `import ssl, sys
from banyan_live.blocking import connect
with connect(sys.argv[1], tls=ssl.create_default_context(cafile=sys.argv[2]), timeout=3) as db:
    db.put("python", sys.argv[1])
    print(db.live("python")["python"].value, end="")`

const CLIENTS = {
  python: (url, ca) => run(python[0], [...python.slice(1), '-c', PYTHON, url, ca]),
  async node(url, ca) {
    const db = connect(url, { mqtt: { ca: readFileSync(`${directory}/${ca}`) }, timeout: 3000 })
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
      assert.equal(await writeAndRead(url, 'own/ca.crt'), url)
      await assert.rejects(writeAndRead(url, 'other/ca.crt'), /Unavailable.*certificate/)
    })
  }
}
process.exit()
