// Random users and rights, in the files of a Mosquitto.

import { pbkdf2Sync, randomBytes } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'

import { range } from '../../support/check.mjs'
import { directory, run } from '../../support/sandbox.mjs'

/** @typedef {{username: string, password: string, clientId: string, serial: string}} User */

let state = Number(process.env.SEED ?? 1)
/** @type {(count: number) => number} */
const below = (count) => (state = (state * 48271) % 2147483647) % count
/** @type {<T>(values: T[]) => T} */
export const pick = (values) => values[below(values.length)]
/** @type {(choices: string[]) => string[]} */
const levels = (choices) => range(1 + below(3)).map(() => pick(choices))
const filter = () => [...levels(['a', 'b', '+']), ...pick([[], ['#']])].join('/')

/** @type {(user: User) => string} A topic that rules may mention. */
export function topicNear({ username, clientId, serial }) {
  const name = username.replace('+', '-')
  const own = [
    `dev/${name}/state`,
    `dev/${name}/limits`,
    `cmd/${clientId}`,
    `old/t-${name}`,
    `old/c-${clientId}`,
    `site/${serial}/x`,
    `lit/${name}`,
    'lit/%u',
    'all',
  ]
  return below(2) ? pick(own) : levels(['a', 'b', 'c']).join('/')
}

/** @type {(count: number, separator: string) => User[]} */
const makeUsers = (count, separator) =>
  range(count).map((at) => ({
    username: pick([
      `oven${at}`,
      `Zoë ${at}`,
      `ann+${at}@example.org`,
      `bo${at}@example.org`,
      ['a4', 'cf', '12', '00', at >> 4, at % 16].join(separator),
    ]),
    password: pick(['pw', 'eyJ', 'pä ß']) + at,
    clientId: `id${at}`,
    serial: `s${at}`,
  }))

/** @type {(count: number) => Promise<{users: User[], options: string[]}>} */
export async function passwordAndAclFiles(count) {
  const users = makeUsers(count, '-')
  let hashes = ''
  for (const { username, password } of users) {
    await run('mosquitto_passwd', ['-H', pick(['sha512', 'sha512-pbkdf2']), '-c', '-b', 'passwd', username, password])
    hashes += readFileSync(`${directory}/passwd`, 'utf8')
  }
  writeFileSync(`${directory}/passwd`, hashes)
  await run('mosquitto_passwd', ['-b', 'passwd', 'mover', 'secret'])
  const patterns = [
    'dev/%u/state',
    'write dev/%u/#',
    'deny dev/%u/limits',
    'read cmd/%c',
    'old/t-%u',
    'old/c-%c',
    'read all',
    'deny a/b/#',
    'write a/+',
  ]
  const lines = ['topic read #', ...patterns.map((line) => `pattern ${line}`), 'user mover', 'topic #', 'topic read $SYS/#']
  for (const { username, serial } of users) {
    const more = range(pick([0, 0, 2, 5])).map(() => `topic ${pick(['read', 'write', 'readwrite', 'deny'])} ${filter()}`)
    lines.push(
      `user ${username}`,
      `topic site/${serial}/#`,
      ...more,
      ...(below(50) ? [] : [pick(['topic lit/%u', 'topic deny lit/%u'])]),
    )
  }
  writeFileSync(`${directory}/acl`, `${lines.join('\n')}\n`)
  return { users, options: ['password_file passwd', 'acl_file acl'] }
}

/** @type {(count: number) => Promise<{users: User[], options: string[]}>} */
export async function dynamicSecurity(count) {
  const users = makeUsers(count, ':')
  await run('mosquitto_ctrl', ['dynsec', 'init', 'dynamic.json', 'mover', 'secret'])
  const file = JSON.parse(readFileSync(`${directory}/dynamic.json`, 'utf8'))
  file.roles[0].acls.push({ acltype: 'publishClientSend', topic: '#', allow: true })
  const priority = () => pick([undefined, 0, 1, 5])
  /** @type {<T>(most: number, make: () => T) => T[]} */
  const some = (most, make) => [...new Set(range(below(most + 1)).map(make))]
  const roles = () => some(2, () => `r${below(20)}`).map((rolename) => ({ rolename, priority: priority() }))
  const topics = {
    publishClientSend: filter,
    publishClientReceive: filter,
    subscribePattern: filter,
    subscribeLiteral: () => levels(['a', 'b']).join('/'),
  }
  const acls = () =>
    Object.entries(topics).flatMap(([acltype, make]) =>
      some(4, make).map((topic) => ({ acltype, topic, priority: priority(), allow: below(4) > 0 })),
    )
  file.roles.push(...range(20).map((at) => ({ rolename: `r${at}`, acls: acls() })))
  file.groups = ['c', 'a', 'b'].map((groupname) => ({
    groupname,
    roles: roles(),
    clients: users.filter(() => !below(3)).map(({ username }) => ({ username, priority: priority() })),
  }))
  file.defaultACLAccess = {
    publishClientSend: !below(2),
    publishClientReceive: !below(2),
    subscribe: !below(2),
    unsubscribe: true,
  }
  for (const { username, password, clientId } of users) {
    const salt = randomBytes(12)
    const hash = pbkdf2Sync(password, new Uint8Array(salt), 101, 64, 'sha512').toString('base64')
    file.clients.push({
      username,
      clientid: pick([undefined, clientId]),
      password: hash,
      salt: salt.toString('base64'),
      iterations: 101,
      roles: roles(),
    })
  }
  writeFileSync(`${directory}/dynamic.json`, JSON.stringify(file))
  const beside = (process.env.PATH ?? '').split(':').map((folder) => `${folder}/../lib`)
  const folders = [...beside, ...readdirSync('/usr/lib').map((name) => `/usr/lib/${name}`)]
  const plugin = folders.map((folder) => `${folder}/mosquitto_dynamic_security.so`).find(existsSync)
  if (!plugin) throw new Error('mosquitto_dynamic_security.so is missing: install mosquitto 2')
  return { users, options: [`plugin ${plugin}`, 'plugin_opt_config_file dynamic.json'] }
}
