// An identity provider on loopback, with a private CA: discovery, keys, and tokens.

import { constants, generateKeyPairSync, randomUUID, sign } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'

import { directory, freePort, run } from '../../support/sandbox.mjs'

export class Key {
  kid = randomUUID()
  pair = generateKeyPairSync('rsa', { modulusLength: 2048 })

  /** @param {object} members of its JWK, besides the key itself */
  constructor(members = { alg: 'RS256', use: 'sig' }) {
    this.jwk = { ...this.pair.publicKey.export({ format: 'jwk' }), kid: this.kid, ...members }
  }

  /** @type {(claims: object, header?: {alg?: string, kid?: string}) => string} */
  sign(claims, { alg = 'RS256', kid = this.kid } = {}) {
    const iat = Math.floor(Date.now() / 1000)
    const parts = [
      { alg, typ: 'JWT', kid },
      { iat, exp: iat + 3600, sub: randomUUID(), ...claims },
    ]
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
    const padding = alg.startsWith('PS') ? constants.RSA_PKCS1_PSS_PADDING : constants.RSA_PKCS1_PADDING
    const key = { key: this.pair.privateKey, padding, saltLength: constants.RSA_PSS_SALTLEN_DIGEST }
    return `${signed}.${sign(`sha${alg.slice(2)}`, new TextEncoder().encode(signed), key).toString('base64url')}`
  }
}

export class Provider {
  url = ''
  ca = `${directory}/provider/ca.crt`
  keys = [new Key(), new Key({ alg: 'RSA-OAEP', use: 'enc' })]
  /** @type {string[]} The paths of all requests. */
  requests = []
  /** @type {((response: import('node:http').ServerResponse) => void) | undefined} Answers in place of the provider. */
  fault

  async start() {
    for (const command of ['ca provider', 'server provider id --host localhost'])
      await run('banyanctl', ['cert', ...command.split(' ')])
    const [cert, key] = ['crt', 'key'].map((kind) => readFileSync(`${directory}/provider/id.${kind}`))
    const port = await freePort()
    this.url = `https://localhost:${port}`
    const server = createServer({ cert, key }, ({ url = '' }, response) => {
      this.requests.push(url)
      if (this.fault) return this.fault(response)
      const [realm, discovery] = url.split('/.well-known/')
      const described = { issuer: this.url + (realm || '/'), jwks_uri: `${this.url}${realm}/keys?v=2` }
      response.end(JSON.stringify(discovery ? described : { keys: this.keys.map(({ jwk }) => jwk) }))
    })
    await once(server.listen(port, '127.0.0.1'), 'listening')
  }
}
