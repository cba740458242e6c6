import type { CallOptions, Database, TopicRecord } from './index.js'

/** The values and deletions of the topics that match `filter`, by topic and then by timestamp, the current ones included. */
export function history<T = unknown>(db: Database, filter: string, options?: HistoryOptions): Promise<Past<Version<T>>>
/**
 * Their numbers, summed up in steps for each topic or group. A `step` is seconds, a length such as `15m`, `1d`, `1w`, `1mo` or `1y`, or
 * `all` for one step from `fromTime` to `toTime`.
 */
export function historySteps(db: Database, filter: string, step: number | string, options?: StepOptions): Promise<Past<Step>>

/** `timeout` applies to each page. */
export interface HistoryOptions extends CallOptions {
  /** Each topic begins with the value that held at this time. */
  fromTime?: Date
  /** Only timestamps before this time. */
  toTime?: Date
  /** Only writes after this revision. */
  since?: number
  /** Only writes up to this revision. */
  until?: number
  /** A condition for values, such as `$.celsius > 30`. */
  where?: string
  order?: 'asc' | 'desc'
  /** The largest number of items. Without it, the call returns all. */
  limit?: number
  /** The `next` of a call with the same selection. */
  cursor?: string
  /** Accepts a result that is `partial` or `truncated`. Otherwise the call fails with `PartialResult`. */
  allowPartial?: boolean
}

export interface StepOptions extends HistoryOptions {
  /** The place of the number in a value, such as `$.celsius`. The default is the whole value. */
  path?: string
  /** The IANA time zone whose calendar the steps follow, such as `Europe/Berlin`. The default is UTC. */
  zone?: string
  /** Joins the topics that agree in these levels, such as `topic[1]` or `topic[1],topic[2]`. */
  groupBy?: string
  /** Instead of `zone`: shifts the steps, seconds. */
  offset?: number
}

export interface Past<Item> {
  items: Item[]
  /** No item is of a later write. */
  revision: number
  /** All changes after this moment are kept. */
  horizon: { revision: number; time: Date }
  /** Whether the filter also matches topics without a history, which are absent. */
  partial: boolean
  /** Whether values may be missing: the range begins before `horizon`, or the history has dropped some during the call. */
  truncated: boolean
  /** Present if `limit` has ended the call. */
  next?: string
}

export interface Version<T = unknown> {
  topic: string
  /** `undefined` for a deletion. */
  record: TopicRecord<T> | undefined
  revision: number
  timestamp: Date
  publisher?: string
  /** The user who has written it, if that is known. A client can choose its `publisher`, but not this name. */
  user?: string
  /** The revision that has replaced or deleted this value. */
  replacedBy?: number
  /** Whether this deletion is the expiry of the value. */
  expired: boolean
  /** Whether it has lost by its timestamp, and never was the state of the topic. */
  late: boolean
}

/** A value holds until it is replaced, deleted or expires. */
export interface Step {
  /** The topic. With `groupBy`, the levels that the group has in common, joined by `/`. */
  topic: string
  /** The number of topics that have figures in it. */
  topics: number
  /** Its beginning. */
  at: Date
  endsAt: Date
  /** Its beginning as a local date and time, with the offset. */
  from: string
  /** The number of readings within it, their sum, and their mean. */
  count: number
  sum: number
  mean: number | null
  /** Of the values that have held in it. `null` if none has. */
  min: number | null
  max: number | null
  last: number | null
  /** Their mean, weighted by time. */
  average: number | null
  /** What a counter has gained, and how often it has begun again at 0. */
  increase: number
  resets: number
  /** The values that are no numbers, and the single low readings that `increase` leaves out. */
  mismatched: number
}
