import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { IClientOptions } from 'mqtt'

/** Returns at once, and connects to one of `urls` in the background: `mqtt://`, `mqtts://`, `ws://` or `wss://`. */
export function connect(urls: string | readonly string[], options?: ConnectOptions): Database

export interface ConnectOptions {
  username?: string
  /** A password or a token. A function is called before each attempt to connect, and before a token expires. */
  password?: string | (() => string | Promise<string>)
  /** Keeps copies and queue over restarts: the name of an IndexedDB database, in Node.js the path of an SQLite file. */
  store?: string
  /** The default of all calls, ms: 10,000. */
  timeout?: number
  /** Further options of MQTT.js, such as `ca`, `clientId` and `will`. The library sets the omitted ones itself. */
  mqtt?: Omit<IClientOptions, 'protocolVersion' | 'clean' | 'reconnectPeriod' | 'resubscribe' | 'properties'>
}

export type DatabaseState = 'connecting' | 'online' | 'offline' | 'refused' | 'closed'

export interface DatabaseEvents {
  state: DatabaseState
  /** A connection, or an attempt, has ended. The library connects again unless the state becomes `refused`. */
  disconnect: Disconnect
  /** A queued write was refused, has expired or has lost against a newer change, and is discarded. */
  refused: { topic: string; value: unknown; error: BanyanError }
  /** The store or a service has failed, or the login of stored writes. */
  error: unknown
  /** A call was accepted, but is probably a mistake; or queued writes have to wait. */
  warning: string
}

export interface Disconnect {
  address: string
  /** The reason code of MQTT, such as 0x8e for a takeover; 0 if the node has sent none. */
  code: number
  reason: string
}

export interface Database {
  readonly state: DatabaseState
  readonly queue: Queue
  /** Keeps a copy of the topics that match `filter`, until it is closed. */
  live<T = unknown>(filter: string, options?: { schema?: StandardSchemaV1<unknown, T> }): Live<T>
  /** Contains every write that was acknowledged before the call. */
  get<T = unknown>(topic: string, options?: CallOptions): Promise<TopicRecord<T> | undefined>
  /** Like `get`. All records are of one revision, in the order of their topics. */
  list<T = unknown>(filter: string, options?: CallOptions): Promise<TopicRecord<T>[]>
  /** Follows the objects whose roots match `filter`, until it is closed. An object is a subtree, read as one JSON document. */
  query<T = unknown>(filter: string, options?: QueryOptions): LiveResult<Row<T>>
  /** One result of a query. It contains every write that was acknowledged before the call. */
  queryOnce<T = unknown>(filter: string, options?: QueryOptions & CallOptions): Promise<Result<Row<T>>>
  /** Like `queryOnce`, for the subtree of one topic. `undefined` if it has no readable value. */
  object<T = unknown>(topic: string, options?: Pick<QueryOptions, 'select'> & CallOptions): Promise<Row<T> | undefined>
  /** Follows the rows or groups of a view, until it is closed. */
  view<T = unknown, K = unknown>(name: string, options?: ViewOptions): LiveResult<ViewRow<T, K>>
  /**
   * Resolves when a majority of the nodes has the value on disk, and the connected copies show it.
   * Fails if it would delete a member that the schema of an open copy hides.
   */
  put(topic: string, value: Value, options?: WriteOptions): Promise<Written>
  delete(topic: string, options?: WriteOptions): Promise<Written>
  /**
   * Writes the result of `change`, and starts again if another write came first. Unchanged bytes, content type, properties and expiry stay.
   * `change` gets `undefined` if there is no value.
   */
  edit<T = any>(topic: string, change: Editor<T>, options?: ValueOptions & CallOptions): Promise<Written>
  /** Like `edit`: sets these members of a JSON object, and removes those that are `null` (RFC 7396). */
  patch(topic: string, changes: object, options?: PatchOptions): Promise<Written>
  /** Runs `then` if all conditions hold, otherwise `else`: at one revision, all or nothing. */
  transaction(request: Transaction, options?: CallOptions): Promise<TransactionResult>
  /** Another name for `edit`. */
  update<T = any>(topic: string, change: Editor<T>, options?: ValueOptions & CallOptions): Promise<Written>
  /** Sends an event: it is delivered, but not stored as a value. */
  publish(topic: string, value: Value, options?: ValueOptions & CallOptions): Promise<void>
  /** The events from `ready` on. Those during a lost connection are missed. */
  events<T = unknown>(filter: string): AsyncIterableIterator<Message<T>> & { readonly ready: Promise<void> }
  /** Sends an event, and returns the first answer. Fails with `HandlerFailed`, or with `NoAnswer` after the timeout. */
  request<T = unknown>(topic: string, value?: Value, options?: ValueOptions & CallOptions): Promise<Message<T>>
  /**
   * Calls `handler` for each new message of `filter`, sends its result or error to the caller, and then acknowledges the message.
   * If there is no caller, an error repeats the message. Without a group, the fifth error stops the service.
   */
  serve<T = unknown>(filter: string, handler: Handler<T>, options?: ServeOptions): Service
  /** Returns a function that removes the listener. */
  on<E extends keyof DatabaseEvents>(event: E, listener: (detail: DatabaseEvents[E]) => void): () => void
  /** Calls that have no answer yet fail. So does this one if it discards queued writes, which only a store keeps. */
  close(): Promise<void>
}

/** Writes that need no connection. Each is sent with the time at which it was made, and the newest time wins. */
export interface Queue {
  /** Resolves when the write is kept locally. */
  put(topic: string, value: Value, options?: ValueOptions): Promise<void>
  delete(topic: string): Promise<void>
  /** The number of topics whose write is not confirmed yet. */
  readonly size: number
  /** Resolves when `size` is 0, however long that takes. Fails if a write was refused or has expired since the last call. */
  flushed(): Promise<void>
}

export type LiveState = 'loading' | 'live' | 'stale' | 'closed'

export interface LiveEvents<T> {
  change: Change<T>
  state: LiveState
  /** A value does not fit the schema. It stays in the copy as it is, with `issues`. */
  invalid: TopicRecord<unknown>
}

/** A copy, in the order of its topics. */
export interface Live<T = unknown> extends ReadonlyMap<string, TopicRecord<T>> {
  /** Resolves when the copy is complete. After `Unavailable` the copy continues to load, and this can be awaited again. */
  readonly ready: Promise<void>
  readonly state: LiveState
  /** The refusal that has closed the copy, if any. */
  readonly error: BanyanError | undefined
  readonly revision: number
  /** When the copy last received a change or a confirmation. */
  readonly asOf: Date
  /** Resolves when the copy contains every write that was acknowledged before the call. */
  sync(options?: CallOptions): Promise<void>
  list(filter?: string): readonly TopicRecord<T>[]
  /** The changes after this call. A reader that is 1,000 changes behind gets only the latest further one of each topic. */
  changes(): AsyncIterableIterator<Change<T>>
  on<E extends keyof LiveEvents<T>>(event: E, listener: (detail: LiveEvents<T>[E]) => void): () => void
  close(): void
}

export interface Change<T = unknown> {
  topic: string
  /** `undefined` after a deletion. */
  record: TopicRecord<T> | undefined
}

export interface QueryOptions {
  /** A condition, such as `$.state.battery < :limit`. */
  where?: string
  /** The value of each `:name`, an array for `in :name`. Pass the input of users here, where it cannot change the condition. */
  params?: Readonly<Record<string, unknown>>
  /** Up to four paths or functions, such as `$.state.battery`. Objects that lack one come last. Without it, rows are ordered by topic. */
  orderBy?: string | readonly string[]
  /** One for all of `orderBy`, or one for each. */
  order?: 'asc' | 'desc' | readonly ('asc' | 'desc')[]
  /** The `after` of a result with the same order. The rows begin behind that position. */
  after?: string | undefined
  /** The most rows: 1,000 by default, and at most 10,000. */
  limit?: number
  /** Rows contain only these paths, in the shape of the object. The values of functions are in `computed`. */
  select?: readonly string[]
  /** Only `count`, without rows. */
  count?: boolean
  /** A path. `groups` has one entry for each of its values. */
  groupBy?: string
  /** The path of the numbers for `sum`, `min` and `max` in `groups`. */
  total?: string
  /** Accepts a result without the objects that are too large to judge. Otherwise the query ends with `PartialResult`. */
  allowPartial?: boolean
}

export interface ViewOptions {
  /** Only the rows of these topics. */
  filter?: string
  /** Groups instead of rows: one for all keys that agree in so many elements. 0 is the total, and `all` groups equal keys. */
  groupLevel?: number | 'all'
}

export interface Row<T = unknown> {
  /** The root of the object; in a view, the topic of the record. */
  readonly topic: string
  /** Integers above 2^53 are a BigInt. */
  readonly value: T
  /** Present if `select` has functions: their values, each under its text. */
  readonly computed?: Readonly<Record<string, unknown>>
}

/** An object that a query cannot judge. */
export interface Doubt {
  readonly topic: string
  /** The reason, for people. */
  readonly cause: string
}

export interface ViewRow<T = unknown, K = unknown> extends Row<T> {
  readonly key: K
}

export interface Group {
  /** In a query, the value at `groupBy`. In a view, always an array of the first elements of the keys. */
  readonly key: unknown
  readonly count: number
  /** Absent if the group has no numbers. */
  readonly sum?: number
  readonly min?: number
  readonly max?: number
}

/** One state of a query or a view. It never changes. */
export interface Result<R = Row> {
  /** Sorted. After a change it is a new array, in which the unchanged rows are the same objects. */
  readonly rows: readonly R[]
  readonly groups: readonly Group[]
  /** The number of all matches, also of those beyond `limit`. */
  readonly count: number
  /** The objects that the query cannot judge: a value has another type, such as `"7"` for a number, or the object is too large. */
  readonly mismatched: number
  /** The first five of those. */
  readonly doubts: readonly Doubt[]
  /** If more rows follow: the option `after` for the next page. */
  readonly after?: string | undefined
  readonly revision: number
}

/** A result with its state, as the hooks return it. */
export interface Reading<R = Row> extends Result<R> {
  readonly state: LiveState
  /** The refusal that has closed the result, if any. */
  readonly error: BanyanError | undefined
}

export interface ResultEvents<R> {
  /** The first result, and each one that differs from the last. */
  change: Result<R>
  state: LiveState
}

/** Its members are those of `current`. */
export interface LiveResult<R = Row> extends Reading<R> {
  /** Resolves with the first result. After `Unavailable` it continues to load, and this can be awaited again. */
  readonly ready: Promise<void>
  readonly current: Result<R>
  /** Resolves when the result contains every write that was acknowledged before the call. The node computes it again for that. */
  sync(options?: CallOptions): Promise<void>
  /** The results after this call. A slow reader skips to the latest. */
  changes(): AsyncIterableIterator<Result<R>>
  on<E extends keyof ResultEvents<R>>(event: E, listener: (detail: ResultEvents<R>[E]) => void): () => void
  close(): void
}

/** User properties. A name that occurs several times has a list. */
export type Properties = Record<string, string | string[]>

export interface Message<T = unknown> {
  readonly topic: string
  /** JSON, text or bytes, by the content type. Without a content type, the first of these that fits. Integers above 2^53 are a BigInt. */
  readonly value: T
  readonly text: string
  readonly bytes: Uint8Array
  readonly contentType?: string
  readonly properties: Readonly<Properties>
}

export interface TopicRecord<T = unknown> extends Message<T> {
  /** 0 while it is pending. */
  readonly revision: number
  readonly timestamp: Date
  readonly expiresAt?: Date
  readonly publisher?: string
  /** The user who has written it, if that is known. A client can choose its `publisher`, but not this name. */
  readonly user?: string
  /** Whether it is a queued write that is not confirmed yet. */
  readonly pending: boolean
  /** Present if `value` does not fit the schema, and so is not a `T`. */
  readonly issues?: readonly StandardSchemaV1.Issue[]
}

/** Strings are written as text, bytes as they are, and all else as JSON. */
export type Value = string | number | bigint | boolean | object | null

/** Results of the function of `edit`: leave the topic as it is, or delete its value. */
export const KEEP: unique symbol
export const DELETE: unique symbol
type Edited<T> = T | typeof KEEP | typeof DELETE
export type Editor<T> = (value: T | undefined) => Edited<T> | Promise<Edited<T>>

/** The body of `POST /v1/transactions`. */
export interface Transaction {
  if?: readonly { topic: string; [condition: string]: unknown }[]
  then?: readonly Operation[]
  else?: readonly Operation[]
}
export type Operation = Partial<Record<'put' | 'patch' | 'delete' | 'publish' | 'get' | 'list', object>>

export interface TransactionResult {
  succeeded: boolean
  revision: number
  /** One for each operation that has run, as over HTTP. Integers above 2^53 are a BigInt. */
  results: any[]
}

/** An event of QoS 0 has no `cursor`, `timestamp`, `publisher` or `user`. */
export interface ServedMessage<T = unknown> extends Message<T> {
  /** A deletion has an empty payload, and an event can have one. */
  readonly kind: 'value' | 'deletion' | 'event'
  /** Its position in the cluster's log, such as `0.412.0`. A repeated delivery has the same. */
  readonly cursor?: string
  /** The timestamp of a value, or the time at which the cluster has accepted an event. */
  readonly timestamp?: Date
  readonly publisher?: string
  /** The user who has written it, if that is known. A client can choose its `publisher`, but not this name. */
  readonly user?: string
  /** 1 at first, and one more after each failure. Only a group counts failures across workers and connections. */
  readonly attempt: number
}

export type Handler<T = unknown> = (message: ServedMessage<T>) => unknown

export interface ServeOptions {
  /** Each message goes to one service of this group. Without it, every service gets each. */
  group?: string
  /** The most handlers at a time: 8. The messages of one topic, or of one key of an ordered group, are handled one after another. */
  concurrency?: number
  /** The client identifier of a persistent session, in which messages wait while the service is away. */
  session?: string
}

export interface Service {
  /** Resolves when it has subscribed. */
  readonly ready: Promise<void>
  /** Resolves when it is closed. Fails with the error that has stopped it, if any. */
  wait(): Promise<void>
  /** Lets running handlers finish, within the timeout. */
  close(): Promise<void>
}

export interface CallOptions {
  /** ms */
  timeout?: number
  /** Ends the waiting. A write may take effect all the same. */
  signal?: AbortSignal
}

export interface ValueOptions {
  /** Seconds. */
  expiresIn?: number
  contentType?: string
  properties?: Readonly<Properties>
}

export interface PatchOptions extends ValueOptions, CallOptions {
  /** Makes the first value if the topic has none. Otherwise that fails with `ConditionFailed`. */
  create?: boolean
}

export interface WriteOptions extends ValueOptions, CallOptions {
  /** 0 stands for no value. */
  ifRevision?: number
  ifAbsent?: boolean
  ifPresent?: boolean
  /** The write takes effect only if this is newer than the topic's value or deletion. */
  timestamp?: Date
}

export interface Written {
  revision: number
  /** `false` if the topic has a newer timestamp, or `edit` has left it as it is. */
  applied: boolean
}

export class BanyanError extends Error {}
/** A condition did not hold. Nothing was written. */
export class ConditionFailed extends BanyanError {
  /** 0 if the topic has no value. */
  currentRevision: number
}
/** The login was refused, or a right is missing. Nothing was written. */
export class NotAllowed extends BanyanError {}
/** An argument is invalid, or a limit is reached. Nothing was written. */
export class Refused extends BanyanError {
  reason: string
}
/** No node has answered in time. Nothing was written. */
export class Unavailable extends BanyanError {}
/** The write was sent, and may have taken effect. */
export class OutcomeUnknown extends BanyanError {}

/** A queued write has lost against a newer change of its topic. */
export class Superseded extends BanyanError {}
/** A history or a query cannot give the whole result, and the call has no `allowPartial`. */
export class PartialResult extends BanyanError {}
/** No answer to a request has arrived in time. It may have been handled, or still be. */
export class NoAnswer extends OutcomeUnknown {}
/** The handler of a request, or that of a service in its last attempt, has thrown an error with this name and message. */
export class HandlerFailed extends BanyanError {
  title: string
  detail: string
}
