// Composables for Vue.

import { computed, customRef, onScopeDispose, shallowRef, toValue, watchPostEffect } from 'vue'

import { follow, LOADING, outdated, shapeOf } from './reading.js'
import { matches } from './topics.js'

/** @import { MaybeRefOrGetter, Ref } from 'vue' */
/** @import { Reading } from '../index.js' */

/**
 * The result of `read`, which runs again only after `listen` has reported a change.
 *
 * @type {<T>(listen: (changed: () => void) => () => void, read: () => T) => Readonly<Ref<T>>}
 */
function useReading(listen, read) {
  const uncached = customRef((track, trigger) => {
    onScopeDispose(listen(trigger))
    return { get: () => (track(), read()), set() {} }
  })
  return computed(() => uncached.value)
}

/** @type {typeof import('../vue.js').useTopic} */
export const useTopic = (live, topic) =>
  useReading(
    (changed) => live.on('change', (change) => change.topic === toValue(topic) && changed()),
    () => live.get(toValue(topic)),
  )

/** @type {typeof import('../vue.js').useTopics} */
export const useTopics = (live, filter = '#') =>
  useReading(
    (changed) => live.on('change', ({ topic }) => matches(toValue(filter), topic) && changed()),
    () => live.list(toValue(filter)),
  )

/** @type {typeof import('../vue.js').useLiveState} */
export const useLiveState = (live) =>
  useReading(
    (changed) => live.on('state', changed),
    () => live.state,
  )

/** @type {(db: any, call: 'query' | 'view', subject: MaybeRefOrGetter<string>, options?: MaybeRefOrGetter<object>) => Readonly<Ref<Reading<any>>>} */
function useResult(db, call, subject, options) {
  const shown = shallowRef(LOADING)
  // The effect must not read `shown`, or each result would open the query again.
  let [last, lastShape] = [LOADING, '']
  /** @param {Reading<any>} reading */
  const show = (reading) => (shown.value = last = reading)
  function open() {
    const [name, given] = [toValue(subject), toValue(options)]
    const shape = shapeOf(name, given)
    show(shape === lastShape ? outdated(last) : LOADING)
    lastShape = shape
    return db[call](name, given)
  }
  // Such an effect does not run on a server, where nothing would close the result.
  watchPostEffect((onCleanup) => onCleanup(follow(open, show)))
  return shown
}

/** @type {typeof import('../vue.js').useQuery} */
export const useQuery = (db, filter, options) => useResult(db, 'query', filter, options)

/** @type {typeof import('../vue.js').useView} */
export const useView = (db, name, options) => useResult(db, 'view', name, options)
