// The steps that a continuous replication between Banyan and another server must pass, whichever side runs it.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'

import { becomes, eventually, range, step } from '../../support/check.mjs'
import { publish, subscriberLog } from './mosquitto.mjs'
import { edit, equalContents, openRemote, withPhoto } from './pouch.mjs'

/** @import { Node } from '../../support/cluster.mjs' */
/** @typedef {{home: string, kill: () => Promise<void>, start: () => Promise<void>}} Server */
/** @typedef {{resume: () => Promise<unknown>, pause: () => Promise<unknown>}} Replication at first paused */

const BACKLOG = 400

/** @type {(node: Node, other: Server, replication: Replication) => Promise<void>} */
export async function exchange(node, other, { resume, pause }) {
  const sides = [openRemote(node.home), openRemote(other.home)]
  const [ours, theirs] = sides

  await step('values and documents', async () => {
    await publish(node, 'home/hall/temperature', 21.5)
    await theirs.bulkDocs(['hall/lamp', 'a+b #1', 'küche/50%', '_design/app'].map((_id) => ({ _id, on: true })))
    await resume()
    await equalContents(sides)
    assert.deepEqual((await theirs.get('hall/temperature')).$mqtt, { payload: '21.5' })
    const log = await subscriberLog(node, 'home/hall/lamp')
    await becomes(() => log, [{ on: true }])
  })

  await step('attachments, and edits that keep them', async () => {
    for (const [index, side] of sides.entries()) await edit(side, `photos/${index}`, withPhoto(randomBytes(300_000)))
    await equalContents(sides)
    for (const [index, side] of sides.entries()) await edit(side, `photos/${1 - index}`, { seen: true })
    await equalContents(sides)
  })

  await step('a conflict, and its resolution', async () => {
    await pause()
    await publish(node, 'home/hall/lamp', { by: 'device' })
    await edit(theirs, 'hall/lamp', { by: 'user' })
    await resume()
    await equalContents(sides)
    const { _conflicts = [] } = await ours.get('hall/lamp', { conflicts: true })
    assert.equal(_conflicts.length, 1)
    await theirs.remove('hall/lamp', _conflicts[0])
    await becomes(async () => (await node.get('sync/conflicts')).items, [])
  })

  await step('deletions', async () => {
    await publish(node, 'home/photos/0', null)
    await theirs.remove(await theirs.get('photos/1'))
    await equalContents(sides)
    await assert.rejects(theirs.get('photos/0'), { status: 404 })
    await assert.rejects(node.get('topics/home/photos/1'), /404/)
  })

  for (const [name, victim] of Object.entries({ Banyan: node, 'the other server': other })) {
    await step(`${name} is killed in the middle`, async () => {
      const count = async () => (await ours.info()).doc_count + (await theirs.info()).doc_count
      await pause()
      for (const [index, side] of sides.entries()) await side.bulkDocs(range(BACKLOG).map((n) => ({ _id: `${name}/${index}/${n}`, n })))
      const before = await count()
      await resume()
      const copied = await eventually(async () => (await count()) - before || assert.fail('no document is copied'))
      await victim.kill()
      await victim.start()
      await becomes(count, before + 2 * BACKLOG)
      await equalContents(sides)
      return `after ${copied} of ${2 * BACKLOG} documents`
    })
  }
}
