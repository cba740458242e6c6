// Shows a card for each lamp.

import { edit, keep, sync, watch } from './house.mjs'

/** @import { Lamp, Setting } from './house.mjs' */

/** @type {(selector: string, parent?: ParentNode) => HTMLElement} */
const find = (selector, parent = document) => /** @type {HTMLElement} */ (parent.querySelector(selector))

/** @param {HTMLElement} card */
const inputs = (card) => Array.from(card.querySelectorAll('input'))

/** @param {Setting} setting */
const describe = ({ on, brightness = 100 }) => `${on ? 'On' : 'Off'}, ${brightness} %`

/** @param {{reason?: string, message?: string}} error */
function showError({ reason, message }) {
  find('#error').textContent = `Error: ${reason ?? message}`
}

/** @param {boolean} online */
function showConnection(online) {
  find('#status').textContent = online ? 'Online' : 'Offline: changes sync later'
  find('#status').classList.toggle('online', online)
}

/** @param {string} id */
function addCard(id) {
  const card = document.importNode(find('section', /** @type {HTMLTemplateElement} */ (find('#card')).content), true)
  card.id = `home/${id}`
  card.ariaLabel = find('h2', card).textContent = id.replaceAll('/', ' ')
  const [toggle, slider] = inputs(card)
  toggle.onchange = () => edit(id, { on: toggle.checked }).catch(showError)
  slider.onchange = () => edit(id, { brightness: slider.valueAsNumber }).catch(showError)
  const next = Array.from(find('main').children).find((other) => other.id > card.id)
  return find('main').insertBefore(card, next ?? null)
}

/** @type {(version: Lamp, versions: Lamp[]) => HTMLElement} */
function choice(version, versions) {
  const button = document.createElement('button')
  button.textContent = describe(version)
  button.onclick = () => keep(version, versions).catch(showError)
  return button
}

/** @type {(id: string, versions: Lamp[]) => void} */
function showLamp(id, versions) {
  const card = document.getElementById(`home/${id}`) ?? addCard(id)
  const [winner] = versions
  if (typeof winner?.on !== 'boolean') return card.remove()

  const [toggle, slider] = inputs(card)
  toggle.checked = winner.on
  slider.value = String(winner.brightness ?? 100)
  card.style.setProperty('--brightness', `${slider.value}%`)
  find('.state', card).textContent = describe(winner)

  const choices = versions.length > 1 ? versions.map((version) => choice(version, versions)) : []
  find('.choices', card).replaceChildren(...choices)
  find('aside', card).hidden = choices.length === 0
}

watch(showLamp, showError)
const { database } = await (await fetch('settings.json')).json()
sync(database, showConnection, showError)
navigator.serviceWorker.register('offline.js').catch(showError)
