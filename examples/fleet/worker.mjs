// Keeps an alert on each vehicle whose battery is low. Run as many of these workers as you like.

import { connect, DELETE, KEEP } from 'banyan-live'

import { NODES, secret } from './cluster.mjs'

const db = connect(NODES, { username: 'worker', password: secret('worker') })

/** @param {import('banyan-live').ServedMessage} message */
async function checkBattery({ topic, value }) {
  const { battery } = Object(value)
  const isLow = typeof battery === 'number' && battery < 20
  await db.edit(topic.replace(/state$/, 'alert'), (alert) => {
    if (!isLow) return DELETE
    return alert ? KEEP : 'Battery low'
  })
}

await db.serve('fleet/+/+/state', checkBattery, { group: 'alerts' }).ready
