import type { MaybeRefOrGetter, Ref } from 'vue'

import type { Database, Live, LiveState, QueryOptions, Reading, Row, TopicRecord, ViewOptions, ViewRow } from './index.js'

export function useTopic<T>(live: Live<T>, topic: MaybeRefOrGetter<string>): Readonly<Ref<TopicRecord<T> | undefined>>
/** The records that match `filter`; without one, all. */
export function useTopics<T>(live: Live<T>, filter?: MaybeRefOrGetter<string>): Readonly<Ref<readonly TopicRecord<T>[]>>
export function useLiveState<T>(live: Live<T>): Readonly<Ref<LiveState>>
/**
 * Follows a query until the scope ends, and begins again when `filter` or `options` change. A mistake is returned as `error`.
 * If only `where`, `params`, `orderBy`, `order`, `after` or `limit` change, the former rows stay as `stale` until the new ones arrive.
 */
export function useQuery<T = unknown>(
  db: Database,
  filter: MaybeRefOrGetter<string>,
  options?: MaybeRefOrGetter<QueryOptions>,
): Readonly<Ref<Reading<Row<T>>>>
/** Like `useQuery`, for a view. */
export function useView<T = unknown, K = unknown>(
  db: Database,
  name: MaybeRefOrGetter<string>,
  options?: MaybeRefOrGetter<ViewOptions>,
): Readonly<Ref<Reading<ViewRow<T, K>>>>
