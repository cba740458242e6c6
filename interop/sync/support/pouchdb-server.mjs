// `pouchdb-server` with LevelDB.

import { createRequire } from 'node:module'

import { eventually } from '../../support/check.mjs'
import { call } from '../../support/http.mjs'
import { freePort, kill, launch, logTo } from '../../support/sandbox.mjs'

const PROGRAM = createRequire(import.meta.url).resolve('pouchdb-server/bin/pouchdb-server')

/** Starts a server with the database `home`. */
export async function startPouchServer() {
  const port = await freePort()
  const url = `http://127.0.0.1:${port}`
  const home = `${url}/home`

  async function start() {
    const child = launch(process.execPath, [PROGRAM, '--port', String(port), '--dir', 'pouchdb-server', '-n'], logTo('pouchdb-server'))
    await eventually(() => call('GET', `${url}/_all_dbs`))
    return child
  }

  let child = await start()
  await call('PUT', home)
  return { url, home, kill: () => kill(child), start: async () => void (child = await start()) }
}
