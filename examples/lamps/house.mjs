// The lamps in the browser's database, and its sync with Banyan.

/* global PouchDB */

/** @typedef {{on?: boolean, brightness?: number}} Setting */
/** @typedef {PouchDB.Core.ExistingDocument<Setting>} Lamp */

/** @type {PouchDB.Database<Setting>} */
const local = new PouchDB('home')

/** @type {(url: string, onConnection: (online: boolean) => void, onError: (error: any) => void) => void} */
export function sync(url, onConnection, onError) {
  const remote = new PouchDB(url, {
    // The events of `sync` do not distinguish an idle connection from a broken one.
    fetch(resource, options) {
      const response = fetch(resource, options)
      response.then(
        ({ status }) => onConnection(status < 500),
        (error) => error.name === 'AbortError' || onConnection(false),
      )
      return response
    },
  })
  // By default the delay between attempts grows to 10 minutes.
  local
    .sync(remote, { live: true, retry: true, back_off_function: () => 1000 })
    .on('denied', (/** @type {any} */ { doc }) => onError(doc))
    .on('error', onError)
}

/**
 * Reports every lamp, and then every change. `versions` begins with the winner; it is empty after a deletion.
 *
 * @type {(onLamp: (id: string, versions: Lamp[]) => void, onError: (error: any) => void) => void}
 */
export function watch(onLamp, onError) {
  let reported = Promise.resolve()
  local.changes({ live: true }).on('change', ({ id }) => {
    reported = reported.then(async () => onLamp(id, await versionsOf(id))).catch(onError)
  })
}

/** @type {(id: string) => Promise<Lamp[]>} */
async function versionsOf(id) {
  const { rows } = await local.allDocs({ key: id, include_docs: true, conflicts: true })
  if (!rows[0]?.doc) return []
  const { _conflicts = [], ...winner } = rows[0].doc
  return [winner, ...(await Promise.all(_conflicts.map((/** @type {string} */ rev) => local.get(id, { rev }))))]
}

/** @type {(id: string, setting: Setting) => Promise<void>} */
export async function edit(id, setting) {
  // Without the lock, two quick edits would read the same revision, and the second would fail.
  await navigator.locks.request(`lamp ${id}`, async () => local.put({ ...(await local.get(id)), ...setting }))
}

/**
 * Resolves a conflict by deleting the other versions.
 *
 * @type {(chosen: Lamp, versions: Lamp[]) => Promise<void>}
 */
export async function keep(chosen, versions) {
  await Promise.all(versions.filter((version) => version !== chosen).map((version) => local.remove(version)))
}
