// The service worker: caches the files of the page, so that it also loads offline.

const FILES = ['./', 'style.css', 'page.mjs', 'house.mjs', 'settings.json', 'node_modules/pouchdb/dist/pouchdb.min.js']
const URLS = FILES.map((file) => new URL(file, location.href).href)
const worker = /** @type {ServiceWorkerGlobalScope} */ (/** @type {unknown} */ (self))

/** @param {Request} request */
async function refreshed(request) {
  const cache = await caches.open('lamps')
  await cache.add(request).catch(() => console.info(`using the cached ${request.url}`))
  return (await cache.match(request)) ?? Response.error()
}

worker.addEventListener('install', (event) => event.waitUntil(Promise.all(URLS.map((url) => refreshed(new Request(url))))))
worker.addEventListener('fetch', (event) => {
  if (URLS.includes(event.request.url)) event.respondWith(refreshed(event.request))
})
