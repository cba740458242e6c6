import type { StandardSchemaV1 } from '@standard-schema/spec'

import type { Database, Live, LiveState, QueryOptions, Reading, Row, TopicRecord, ViewOptions, ViewRow } from './index.js'

/**
 * Keeps a copy while the component is mounted. It is `undefined` in the first render, on a server, and without `db` or `filter`;
 * the other hooks then report a copy that is loading. `options` are read when the copy opens.
 */
export function useLive<T = unknown>(
  db: Database | null | undefined,
  filter: string | undefined,
  options?: { schema?: StandardSchemaV1<unknown, T> },
): Live<T> | undefined
export function useTopic<T>(live: Live<T> | undefined, topic: string): TopicRecord<T> | undefined
/** The records that match `filter`; without one, all. */
export function useTopics<T>(live: Live<T> | undefined, filter?: string): readonly TopicRecord<T>[]
export function useLiveState<T>(live: Live<T> | undefined): LiveState
/**
 * Follows a query while the component is mounted, and begins again when `filter` or the content of `options` changes. It is
 * `loading` on a server, and without `db` or `filter`. A mistake in the query is returned as `error`.
 * If only `where`, `params`, `orderBy`, `order`, `after` or `limit` change, the former rows stay as `stale` until the new ones arrive.
 */
export function useQuery<T = unknown>(
  db: Database | null | undefined,
  filter: string | undefined,
  options?: QueryOptions,
): Reading<Row<T>>
/** Like `useQuery`, for a view. */
export function useView<T = unknown, K = unknown>(
  db: Database | null | undefined,
  name: string | undefined,
  options?: ViewOptions,
): Reading<ViewRow<T, K>>
