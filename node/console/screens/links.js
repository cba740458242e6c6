// The settings that sinks and sources share if their other side is an MQTT broker.

import { beside, checkbox, field } from '../ui/form.js'

const VERSIONS = { '': '5 if the broker supports it', 5: '5', '3.1.1': '3.1.1' }

/** @type {(link?: Api['LinkSettings'] | null, password?: HTMLElement) => HTMLElement[]} */
export const linkFields = (link, password) => [
  beside(field('User', 'user', link?.user), password),
  beside(
    field('Client identifier', 'client_id', link?.client_id, { placeholder: 'a random one' }),
    field('MQTT version', 'version', link?.version ?? '', { options: VERSIONS }),
  ),
  beside(
    field('Levels to strip', 'strip', link?.strip, { class: 'mono' }),
    field('Prefix to add', 'prefix', link?.prefix, { class: 'mono' }),
  ),
  checkbox('Pass values on as events, without the retain flag', 'clear_retain', link?.clear_retain),
  beside(
    field('Keep-alive in seconds', 'keep_alive_s', link?.keep_alive_s, { type: 'number', min: 1 }),
    field('ALPN protocol', 'alpn', link?.alpn, { class: 'mono' }),
  ),
  beside(
    field('Will topic', 'will', link?.will?.topic, { class: 'mono', hint: 'Its value shows whether the link is connected.' }),
    field('Will payload', 'will_payload', link?.will?.payload ?? 'offline'),
    field('Payload at connect', 'birth_payload', link?.will?.birth_payload ?? 'online'),
  ),
  beside(
    field('Client certificate', 'certificate', link?.certificate, { rows: 2, class: 'mono', hint: 'As PEM.' }),
    field('Its private key', 'key', '', {
      rows: 2,
      class: 'mono',
      hint: link?.certificate ? 'The stored one stays.' : 'It is never shown again.',
    }),
  ),
]

/**
 * The settings in a form with {@link linkFields}; `undefined` if all have their defaults.
 *
 * @param {import('../ui/form.js').Values} values
 */
export function linkOf(values) {
  // A PUT replaces all settings, so the type check fails if one is missing here.
  const link = /** @satisfies {Record<keyof Api['LinkSettings'], unknown>} */ ({
    user: values.user || undefined,
    client_id: values.client_id || undefined,
    version: /** @type {Api['MqttVersion'] | undefined} */ (values.version || undefined),
    strip: values.strip || undefined,
    prefix: values.prefix || undefined,
    clear_retain: Boolean(values.clear_retain) || undefined,
    rate: Number(values.rate) || undefined,
    keep_alive_s: Number(values.keep_alive_s) || undefined,
    alpn: values.alpn || undefined,
    will: values.will ? { topic: values.will, payload: values.will_payload, birth_payload: values.birth_payload } : undefined,
    resend_values: Boolean(values.resend_values) || undefined,
    certificate: values.certificate.trim() ? values.certificate : undefined,
    key: values.key.trim() ? values.key : undefined,
  })
  return Object.values(link).some(Boolean) ? link : undefined
}

/** @param {Api['LinkSettings'] | null} [link] */
export const describeLink = (link) =>
  [
    link?.user && `user ${link.user}`,
    link?.certificate && 'a client certificate',
    link?.version && `MQTT ${link.version}`,
    link?.keep_alive_s && `keep-alive ${link.keep_alive_s} s`,
    link?.alpn && `ALPN ${link.alpn}`,
    link?.will && `a will on ${link.will.topic}`,
    link?.strip && `strips ${link.strip}`,
    link?.prefix && `prefix ${link.prefix}`,
    link?.clear_retain && 'without retain',
    link?.rate && `${link.rate} messages per second`,
    link?.resend_values && 'resends values',
  ]
    .filter(Boolean)
    .join(', ')
