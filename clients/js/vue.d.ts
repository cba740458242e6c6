import type { MaybeRefOrGetter, Ref } from 'vue'

import type { Live, LiveState, TopicRecord } from './index.js'

export function useTopic<T>(live: Live<T>, topic: MaybeRefOrGetter<string>): Readonly<Ref<TopicRecord<T> | undefined>>
/** The records that match `filter`; without one, all. */
export function useTopics<T>(live: Live<T>, filter?: MaybeRefOrGetter<string>): Readonly<Ref<readonly TopicRecord<T>[]>>
export function useLiveState<T>(live: Live<T>): Readonly<Ref<LiveState>>
