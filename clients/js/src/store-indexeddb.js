// The store of browsers.

/** @type {<T>(request: IDBRequest<T>) => Promise<T>} */
const resultOf = (request) =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result)
    request.onerror = () => reject(request.error)
  })

/** @type {(name: string, user: string) => Promise<import('./store.js').Store>} */
export async function open(name, user) {
  const opening = indexedDB.open(`banyan-live/${name}`, 1)
  opening.onupgradeneeded = () => opening.result.createObjectStore('rows')
  const database = await resultOf(opening)
  return {
    async read(space) {
      // Arrays sort after all strings.
      const range = IDBKeyRange.bound([user, space], [user, space, []])
      return new Map(await resultOf(database.transaction('rows').objectStore('rows').getAll(range)))
    },
    async write(space, rows, version) {
      // By default, browsers do not wait for the disk. A copy can be loaded again, but a queued write exists nowhere else.
      const transaction = database.transaction('rows', 'readwrite', { durability: space === '$queue' ? 'strict' : 'default' })
      const table = transaction.objectStore('rows')
      if (version !== undefined && version !== ((await resultOf(table.get([user, space, ''])))?.[1].version ?? 0)) return false
      for (const [key, row] of rows) {
        if (row) table.put([key, row], [user, space, key])
        else table.delete([user, space, key])
      }
      return new Promise((resolve, reject) => {
        transaction.oncomplete = () => resolve(true)
        transaction.onabort = () => reject(transaction.error)
      })
    },
    close: () => database.close(),
  }
}
