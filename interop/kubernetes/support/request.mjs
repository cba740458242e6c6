// HTTPS with a private CA, which `fetch` cannot be given.

import { once } from 'node:events'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'

/**
 * Returns the body of a successful response. Other responses throw an error with their `status`.
 *
 * @type {(url: string, options: import('node:https').RequestOptions, body?: string) => Promise<string>}
 */
export async function send(url, options, body) {
  const sent = request(url, { signal: AbortSignal.timeout(15_000), ...options }).end(body)
  // An error after the head also ends the response, which reports it.
  sent.on('error', () => {})
  const [response] = await once(sent, 'response')
  const answer = await text(response)
  if (response.statusCode < 300) return answer
  throw Object.assign(new Error(`${url}: ${response.statusCode} ${answer}`), { status: response.statusCode })
}
