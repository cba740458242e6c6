// The settings that sinks and sources share if their other side is an MQTT broker.

import { beside, checkbox, field } from '../ui/form.js'

const VERSIONS = { '': '5 if the broker supports it', 5: '5', '3.1.1': '3.1.1' }

/** @param {Api['LinkSettings'] | null} [link] */
export const linkFields = (link) => [
  beside(
    field('User', 'user', link?.user),
    field('Client identifier', 'client_id', link?.client_id, { placeholder: 'a random one' }),
    field('MQTT version', 'version', link?.version ?? '', { options: VERSIONS }),
  ),
  beside(
    field('Levels to strip', 'strip', link?.strip, { class: 'mono' }),
    field('Prefix to add', 'prefix', link?.prefix, { class: 'mono' }),
  ),
  checkbox('Pass values on as events, without the retain flag', 'clear_retain', link?.clear_retain),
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
    link?.strip && `strips ${link.strip}`,
    link?.prefix && `prefix ${link.prefix}`,
    link?.clear_retain && 'without retain',
    link?.rate && `${link.rate} messages per second`,
  ]
    .filter(Boolean)
    .join(', ')
