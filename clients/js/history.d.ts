import type { CallOptions, Database, TopicRecord } from './index.js'

/** The values and deletions of the topics that match `filter`, by topic and then by timestamp, the current ones included. */
export function history<T = unknown>(db: Database, filter: string, options?: HistoryOptions): Promise<Past<Version<T>>>
/** Their numbers, summed up for each topic in steps of `seconds`. Steps without a number are omitted. */
export function historySteps(db: Database, filter: string, seconds: number, options?: StepOptions): Promise<Past<Step>>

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
  /** Shifts the steps, seconds. Local days begin at `new Date().getTimezoneOffset() * 60`. */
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

export interface Step {
  topic: string
  /** Its beginning. */
  at: Date
  count: number
  min: number
  max: number
  sum: number
  last: number
}
