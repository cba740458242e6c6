// The store of Node.js.

import { closeSync, openSync } from 'node:fs'
import { deserialize, serialize } from 'node:v8'

/** @type {(path: string, user: string) => Promise<import('./store.js').Store>} */
export async function open(path, user) {
  const sqlite = process.getBuiltinModule('node:sqlite')
  try {
    // Closing an existing file would drop the locks of all connections that this process has to it.
    closeSync(openSync(path, 'wx', 0o600))
  } catch (error) {
    if (Object(error).code !== 'EEXIST') throw error
  }
  const database = new sqlite.DatabaseSync(path)
  database.exec(`PRAGMA busy_timeout = 5000; PRAGMA journal_mode = WAL;
    CREATE TABLE IF NOT EXISTS banyan_live_js (user, space, key, row, PRIMARY KEY (user, space, key)) WITHOUT ROWID`)
  const [list, get, remove, put] = [
    'SELECT key, row FROM banyan_live_js WHERE user = ? AND space = ?',
    'SELECT row FROM banyan_live_js WHERE user = ? AND space = ? AND key = ?',
    'DELETE FROM banyan_live_js WHERE user = ? AND space = ? AND key = ?',
    'REPLACE INTO banyan_live_js VALUES (?, ?, ?, ?)',
  ].map((sql) => database.prepare(sql))
  /** @type {(found: any) => any} */
  const rowOf = (found) => found && deserialize(found.row)
  return {
    read: async (space) => new Map(list.all(user, space).map((found) => [String(found.key), rowOf(found)])),
    async write(space, rows, version) {
      database.exec('BEGIN IMMEDIATE')
      try {
        const isExpected = version === undefined || version === (rowOf(get.get(user, space, ''))?.version ?? 0)
        for (const [key, row] of isExpected ? rows : []) {
          if (row) put.run(user, space, key, serialize(row))
          else remove.run(user, space, key)
        }
        database.exec('COMMIT')
        return isExpected
      } catch (error) {
        if (database.isTransaction) database.exec('ROLLBACK')
        throw error
      }
    },
    close: () => database.close(),
  }
}
