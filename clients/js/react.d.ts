import type { Live, LiveState, TopicRecord } from './index.js'

export function useTopic<T>(live: Live<T>, topic: string): TopicRecord<T> | undefined
/** The records that match `filter`; without one, all. */
export function useTopics<T>(live: Live<T>, filter?: string): readonly TopicRecord<T>[]
export function useLiveState<T>(live: Live<T>): LiveState
