import { connect } from 'banyan-live'

const db = connect(['ws://127.0.0.1:8080/mqtt', 'ws://127.0.0.1:8081/mqtt'])
const plants = db.live('plants/#')
await plants.ready                                          // the copy is complete
await db.put('plants/fern', { water: 3 })                   // returns when a majority has it on disk
console.log(plants.size, plants.get('plants/fern')?.value)  // read from memory
await db.edit('plants/count', (n = 0) => n + 1)             // repeated if another write came first
for await (const { topic, record } of plants.changes()) console.log(topic, record ? record.value : 'deleted')
