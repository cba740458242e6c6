// The steps of clients/scenarios for the JavaScript library, in Node.js and in browsers.

import { z } from 'zod'

import { history, historySteps } from '../../../clients/js/src/history.js'
import * as library from '../../../clients/js/src/index.js'

let db
let refusals
/** The details of the other events of the database. */
let reports
/** The values that the handlers of services have received. */
let handled
/** The last of their messages. */
let served
/** The values for which they have returned, each with its attempt. */
let completed
let isBroken
let release
const realNow = Date.now

/** Copies and streams of events, by name. */
const followed = new Map()

function revive(key, value) {
  if (['timestamp', 'fromTime', 'toTime'].includes(key) && typeof value === 'number') return new Date(value)
  if (value?.$bytes) return new Uint8Array(value.$bytes)
  if (value?.$integer) return BigInt(value.$integer)
  if (value?.$marker) return library[value.$marker]
  if (value?.$lossy) return undefined
  if (value?.$nested) return JSON.parse('['.repeat(1800) + ']'.repeat(1800))
  if (value?.$set) return new Set(value.$set)
  if (value?.$inTurn) return () => value.$inTurn.shift()
  return value?.$length ? 'x'.repeat(value.$length) : value?.$nan ? NaN : value
}

function plain(_, value) {
  if (typeof value === 'bigint') return { $integer: String(value) }
  if (value instanceof Error) return { ...value, error: value.name, message: value.message }
  return value instanceof Uint8Array ? { $bytes: [...value] } : (value ?? null)
}

async function follow(name, source, stream) {
  const entry = { source, items: [], invalid: [] }
  followed.set(name, entry)
  try {
    for await (const item of stream) entry.items.push(item)
    entry.end = 'ended'
  } catch (error) {
    entry.end = error.name
  }
}

const PLANT = z.object({ water: z.number(), unit: z.string().default('l') })
const TEAM = z.object({ people: z.array(z.object({ name: z.string() })) })

/** As a program that reuses its objects. */
function overwrite(object) {
  if (object instanceof Date) return void object.setTime(0)
  if (typeof object !== 'object' || !object) return
  for (const name of Object.keys(object)) {
    overwrite(object[name])
    object[name] = 'overwritten'
  }
  object.signal = AbortSignal.abort(new Error('overwritten'))
}

function followResult(name, live) {
  follow(name, live, live.changes())
  const entry = Object.assign(followed.get(name), { results: [], states: [], marked: [] })
  live.on('change', (result) => entry.results.push(result))
  live.on('state', (state) => entry.states.push(state))
}

const sourceOf = (name) => followed.get(name).source

const steps = {
  connect(urls, { keepAlive, clientId, ...options }) {
    if (keepAlive) options.mqtt = { keepalive: keepAlive }
    if (clientId) options.mqtt = { clientId }
    db = library.connect(urls, options)
    overwrite(options)
    reports = { warning: [], error: [], disconnect: [] }
    for (const event in reports) db.on(event, (detail) => reports[event].push(detail))
    refusals = []
    db.on('refused', ({ topic, error }) => refusals.push([topic, error.name]))
  },
  close: () => db?.close(),
  state: () => db.state,
  refusals: () => refusals,
  reports: (event) => reports[event].splice(0),
  listen: (event) => db.on(event, () => {}) && reports.warning.pop(),
  setClock: (seconds) => void (Date.now = () => realNow() + seconds * 1000),
  returning: (call, topic, value, options) => db[call](topic, () => value, options),
  setting: (call, topic, members) => db[call](topic, (value) => (members ? { ...value, ...members } : value)),
  arranging: (topic, items) => db.edit(topic, (team) => ({ ...team, people: items.map((item) => team.people[item] ?? item) })),
  writeBack: (name, topic, members) => db.put(topic, { ...sourceOf(name).get(topic).value, ...members }),
  changing(...step) {
    const result = attempt(step)
    step.forEach(overwrite)
    return result
  },
  together: (...several) => Promise.all(several.map(attempt)),
  serve(name, filter, options) {
    handled = []
    completed = []
    isBroken = false
    const released = new Promise((resolve) => (release = resolve))
    async function handle(message) {
      const { value } = (served = message)
      handled.push(value)
      if (value?.hold) await released
      if (isBroken) throw new TypeError('outage')
      if (value?.fail && message.attempt !== (value.until ?? 0)) throw new TypeError(value.fail.repeat(value.times ?? 1))
      completed.push([value, message.attempt])
      return value
    }
    followed.set(name, { source: db.serve(filter, handle, options) })
    return sourceOf(name).ready
  },
  async queueApart(topic, value, urls, options) {
    const other = library.connect(urls, options)
    other.on('warning', () => {})
    await other.queue.put(topic, value)
    await other.close()
  },
  handled: () => handled,
  served: () => served,
  completed: () => completed,
  countCompleted: () => new Set(completed.map(([value]) => value)).size,
  outage: (isOn) => void (isBroken = isOn),
  release: () => release(),
  wait: (name) => sourceOf(name).wait(),
  stop: (name) => sourceOf(name).close(),
  async increment(topic, times) {
    while (times--) await db.update(topic, (count = 0) => count + 1)
  },
  modify: (topic) => db.update(topic, (list) => void list.pop()),
  burst: async (topic, count) =>
    new Set(
      (await Promise.all(Array.from({ length: count }, (_, index) => db.put(topic, index)))).map(({ revision }) => revision),
    ).size,
  history: (...given) => history(db, ...given),
  historySteps: (...given) => historySteps(db, ...given),
  countVersions: async (filter) => (await history(db, filter)).items.length,
  'queue.put': (...given) => db.queue.put(...given),
  'queue.delete': (topic) => db.queue.delete(topic),
  'queue.size': () => db.queue.size,
  'queue.flushed': () => db.queue.flushed(),
  live(name, filter, schema) {
    const live = db.live(filter, schema && { schema: schema === 'team' ? TEAM : PLANT })
    follow(name, live, live.changes())
    live.on('invalid', ({ topic }) => followed.get(name).invalid.push(topic))
  },
  events(name, filter) {
    const events = db.events(filter)
    follow(name, events, events)
  },
  query: (name, filter, options) => followResult(name, db.query(filter, options)),
  view: (name, view, options) => followResult(name, db.view(view, options)),
  result(name) {
    const { state, error, rows, groups, count, mismatched, doubts, after, revision } = sourceOf(name)
    const { items, end } = followed.get(name)
    return {
      state,
      refusal: error,
      rows,
      groups,
      count,
      mismatched,
      doubts,
      after,
      revision,
      streamed: items.at(-1),
      stream: end,
    }
  },
  results: (name) => followed.get(name).results.splice(0),
  states: (name) => followed.get(name).states.splice(0),
  kept(name) {
    const [entry, { rows }] = [followed.get(name), sourceOf(name)]
    const { marked } = entry
    entry.marked = rows
    return rows === marked ? 'all' : rows.filter((row) => marked.includes(row)).map(({ topic }) => topic)
  },
  countObjects: async (topic, count) =>
    (await Promise.all(Array.from({ length: count }, () => db.object(topic)))).filter(Boolean).length,
  retype(name, filter, options, count) {
    for (let index = 0; index < count; index++) {
      sourceOf(name).close()
      steps.query(name, filter, options)
    }
  },
  async putAndSync(name, topic, value) {
    await db.put(topic, value)
    await sourceOf(name).sync()
    return sourceOf(name).current
  },
  liveWhere: (filter, where) => db.live(filter, { where }),
  ready: (name) => sourceOf(name).ready,
  sync: (name, options) => sourceOf(name).sync(options),
  end: (name) => void (sourceOf(name).close ?? sourceOf(name).return).call(sourceOf(name)),
  status: (name) => ({
    state: sourceOf(name).state,
    size: sourceOf(name).size,
    invalid: followed.get(name).invalid,
    stream: followed.get(name).end,
  }),
  records: (name, filter) => sourceOf(name).list(filter),
  values: (name) => [...sourceOf(name)].map(([topic, { value }]) => [topic, value]),
  async read(name) {
    // The reader of the stream runs first.
    await new Promise((resolve) => setTimeout(resolve))
    return followed
      .get(name)
      .items.splice(0)
      .map((item) => [item.topic, (item.record ?? item).value])
  },
  async putAndGet(name, topic, value) {
    await (value === null ? db.delete(topic) : db.put(topic, value))
    return sourceOf(name).get(topic)?.value
  },
}

function attempt([name, ...given]) {
  const run = async () => (steps[name] ?? db[name]).apply(db, given)
  return run().catch((error) => error)
}

export const perform = async (line) => JSON.stringify(await attempt(JSON.parse(line, revive)), plain)
