// Requests with JSON.

/** The token with which `call` reaches a node, by the node's origin. @type {Map<string, string>} */
export const tokens = new Map()

/** @type {(method: string, url: string, body?: unknown) => Promise<any>} */
export async function call(method, url, body) {
  const token = tokens.get(new URL(url).origin)
  const headers = { 'Content-Type': 'application/json', ...(token && { Authorization: `Bearer ${token}` }) }
  const response = await fetch(url, { method, headers, body: JSON.stringify(body), signal: AbortSignal.timeout(120_000) })
  const text = await response.text()
  if (!response.ok) throw new Error(`${method} ${url}: ${response.status} ${text}`)
  return response.headers.get('Content-Type')?.includes('json') ? JSON.parse(text) : text
}
