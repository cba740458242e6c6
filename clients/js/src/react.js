// Hooks for React.

import { useEffect, useMemo, useState, useSyncExternalStore } from 'react'

import { follow, keyOf, LOADING, outdated, shapeOf } from './reading.js'
import { matches } from './topics.js'

/**
 * The result of `read`, which runs again only after `listen` has reported a change.
 *
 * @type {<T>(listen: (changed: () => void) => (() => void) | undefined, read: () => T, dependencies: unknown[]) => T}
 */
function useReading(listen, read, dependencies) {
  const { subscribe, snapshot } = useMemo(() => {
    /** @type {[ReturnType<typeof read>] | undefined} */
    let cached
    return {
      snapshot: () => (cached ??= [read()])[0],
      /** @param {() => void} render */
      subscribe(render) {
        // The copy may have changed since the first render.
        cached = undefined
        const stop = listen(() => {
          // React reads at each call, and a load has thousands of changes.
          if (cached) queueMicrotask(render)
          cached = undefined
        })
        return () => stop?.()
      },
    }
  }, dependencies)
  return useSyncExternalStore(subscribe, snapshot, snapshot)
}

/** @type {typeof import('../react.js').useLive} */
export function useLive(db, filter, options) {
  const [opened, setOpened] = useState(
    /** @type {{ db?: unknown, filter?: string, live?: import('../index.js').Live<any> }} */ ({}),
  )
  // The effect runs later, when the caller may have reused the object.
  const given = { ...options }
  // Only an effect is sure to be undone, and it does not run on a server. `options` is often a new object at each render.
  useEffect(() => {
    if (!db || !filter) return
    const live = db.live(filter, given)
    setOpened({ db, filter, live })
    return () => {
      live.close()
      setOpened({})
    }
  }, [db, filter])
  return opened.db === db && opened.filter === filter ? opened.live : undefined
}

/** @type {typeof import('../react.js').useTopic} */
export const useTopic = (live, topic) =>
  useReading(
    (changed) => live?.on('change', (change) => change.topic === topic && changed()),
    () => live?.get(topic),
    [live, topic],
  )

/** @type {typeof import('../react.js').useTopics} */
export const useTopics = (live, filter = '#') =>
  useReading(
    (changed) => live?.on('change', ({ topic }) => matches(filter, topic) && changed()),
    () => live?.list(filter) ?? [],
    [live, filter],
  )

/** @type {typeof import('../react.js').useLiveState} */
export const useLiveState = (live) =>
  useReading(
    (changed) => live?.on('state', changed),
    () => live?.state ?? 'loading',
    [live],
  )

const NOTHING = { db: undefined, shape: '', key: '', reading: LOADING }

/** @type {(db: any, call: 'query' | 'view', subject?: string, options?: object) => import('../index.js').Reading<any>} */
function useResult(db, call, subject, options) {
  const [shown, setShown] = useState(NOTHING)
  // `options` is often a new object at each render, so only its content counts.
  const [shape, key, given] = [shapeOf(subject, options), keyOf(subject, options), { ...options }]
  /** @param {typeof NOTHING} former another database can have another user */
  const fits = (former) => former.db === db && former.shape === shape
  useEffect(() => {
    setShown((former) => (fits(former) ? { db, shape, key, reading: outdated(former.reading) } : NOTHING))
    if (!db || !subject) return
    return follow(
      () => db[call](subject, given),
      (reading) => setShown({ db, shape, key, reading }),
    )
  }, [db, key])
  if (!fits(shown)) return LOADING
  return shown.key === key ? shown.reading : outdated(shown.reading)
}

/** @type {typeof import('../react.js').useQuery} */
export const useQuery = (db, filter, options) => useResult(db, 'query', filter, options)

/** @type {typeof import('../react.js').useView} */
export const useView = (db, name, options) => useResult(db, 'view', name, options)
