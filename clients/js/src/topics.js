// Topics and filters.

import { check } from './errors.js'

/** The beginning of all private reply topics. */
export const REPLIES = '$db/reply/'

const USABLE = /^(?!\$)[^\p{Cc}\p{Cs}]{1,1024}$/u

/** @type {(topic: string, isFilter?: boolean) => void} */
export function checkTopic(topic, isFilter) {
  const isUsable = typeof topic === 'string' && USABLE.test(topic)
  if (typeof topic === 'string')
    check(!/^\$(view|query)\//.test(topic), `${topic} is not a topic of values: use view() or query()`)
  check(isUsable, `${JSON.stringify(topic)} is not a topic: use 1 to 1024 bytes without control characters or a leading $`)
  if (isFilter) check(!/[^/][+#]|\+[^/]|#./s.test(topic), `${topic} is not a filter: use + as a whole level, # as the last`)
  else check(!/[+#]/.test(topic), `${topic} is not a topic: use + and # only in filters`)
}

/** @type {(filter: string, topic: string) => boolean} */
export function matches(filter, topic) {
  const [wanted, levels] = [filter.split('/'), topic.split('/')]
  const isLengthRight = wanted.at(-1) === '#' ? levels.length >= wanted.length - 1 : levels.length === wanted.length
  return isLengthRight && wanted.every((level, index) => level === '#' || level === '+' || level === levels[index])
}

/**
 * The order of the cluster: by code points, with `/` before all others.
 *
 * @type {(one: { topic: string }, other: { topic: string }) => number}
 */
export function byTopic({ topic: one }, { topic: other }) {
  let index = 0
  while (index < one.length && one[index] === other[index]) index++
  return rank(one, index) - rank(other, index)
}

/** @type {(topic: string, index: number) => number} */
const rank = (topic, index) => (topic[index] === '/' ? 0 : (topic.codePointAt(index) ?? -1))
