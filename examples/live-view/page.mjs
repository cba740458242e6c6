// Follows the view `hot` in two ways. `?nodes=HOST:PORT,…` names the HTTP addresses of the nodes.

import mqtt from 'mqtt'

import { Table } from './table.mjs'

const NODES = (new URLSearchParams(location.search).get('nodes') ?? '127.0.0.1:8080,127.0.0.1:8081,127.0.0.1:8082').split(',')
const RETRY_MS = 500
const ROWS = '$view/hot/rows/'

/**
 * A cursor is valid on every node, so the next one sends only the changes that the table lacks.
 *
 * @param {Table} table
 */
function followEvents(table, attempt = 0, since = '0') {
  const node = NODES[attempt % NODES.length]
  table.showStatus('connecting to', node)
  const source = new EventSource(`http://${node}/v1/views/hot/changes?${new URLSearchParams({ feed: 'eventsource', since })}`)
  source.onopen = () => {
    if (since === '0') table.clear()
  }
  source.onmessage = ({ data }) => {
    const { cursor, topic, rows } = JSON.parse(data)
    since = cursor
    table.set(topic, rows)
  }
  source.addEventListener('progress', ({ lastEventId }) => {
    since = lastEventId
    table.showStatus('live from', node)
  })
  source.addEventListener('reset', () => {
    since = '0'
    table.clear()
  })
  source.onerror = () => {
    // The node has refused the request. EventSource hides the status, which is 410 if the cursor is too old.
    if (source.readyState === EventSource.CLOSED) since = '0'
    source.close() // it would reconnect to the same node
    setTimeout(() => followEvents(table, attempt + 1, since), RETRY_MS)
  }
}

/**
 * Every subscription begins with all rows as retained messages, followed by a marker.
 *
 * @param {Table} table
 */
function followMqtt(table, attempt = 0) {
  const node = NODES[attempt % NODES.length]
  table.showStatus('connecting to', node)
  const client = mqtt.connect(`ws://${node}/mqtt`, { protocolVersion: 5, keepalive: 10, connectTimeout: 5000, reconnectPeriod: 0 })
  client.on('connect', () => {
    table.clear()
    client.subscribe(`${ROWS}#`, { qos: 1, properties: { userProperties: { marker: 'on' } } }, (error) => error && client.end(true))
  })
  client.on('message', (topic, payload) => {
    if (topic.startsWith(ROWS)) table.set(topic.slice(ROWS.length), JSON.parse(payload.toString() || '[]'))
    else if (topic === '$SYS/reset') table.clear()
    else if (topic === '$SYS/marker') table.showStatus('live from', node)
  })
  client.on('error', (error) => console.warn(`${node}: ${error.message}`))
  client.once('close', () => setTimeout(() => followMqtt(table, attempt + 1), RETRY_MS))
}

followEvents(new Table('events'))
followMqtt(new Table('mqtt'))
