// The dialogs that change a key. `shown` is the state of the value panel.
//
// `string`, `json`, `addition`, `element`, `removal` and `matching` return a function that opens the dialog, or null where the change is not possible.

import { known, request, typeName } from './api.js'
import { dialog, target } from './dialog.js'
import { bytes, h, show } from './draw.js'
import { hex, toBytes } from './format.js'
import { purge } from './purge.js'
import { indented } from './viewer.js'

/** For each type, the columns that identify an element and hold its editable value, and the fields of a new element. */
const TYPES = {
  hash: { noun: 'field', item: 'field', value: 'value', add: { item: 'Field', value: 'Value' } },
  list: { noun: 'element', item: 'place', value: 'value', add: { value: 'Value to append' } },
  set: { noun: 'member', item: 'member', add: { item: 'Member' } },
  zset: { noun: 'member', item: 'member', value: 'score', add: { item: 'Member', value: 'Score' } },
  stream: { noun: 'entry', item: 'id', add: { item: 'Field', value: 'Value' } },
  vectorset: { noun: 'member', item: 'some members' },
  array: { noun: 'element', item: 'index', value: 'value' }
}

const JSON_TYPE = 'ReJSON-RL'

/** The longest JSON text that can be edited, so that the old and the new text fit into one request. */
const JSON_BYTES = 16 * 1024

const asCell = value => typeof value === 'object' ? value : { text: String(value) }

/** A truncated cell cannot be sent back. */
const isComplete = cell => !asCell(cell).whole

/** Where a change goes, and what the user saw there. */
const origin = ({ about, dataset, database }) => ({ type: about.type, dataset, near: about.node, history: about.history ?? '', db: database })

function send(shown, action, cells = {}, digest = '') {
  const encoded = Object.entries(cells).map(([name, cell]) => [name, hex(toBytes(asCell(cell)))])
  return request('edit', { action, digest, ...origin(shown) }, new URLSearchParams([['key', shown.about.id], ...encoded]))
}

const context = ({ about, database }) => [h('p', {}, 'Key: ', h('span', { class: 'code' }, bytes(about.key))), target(database)]

const open = (shown, options) => dialog({ ...options, content: [context(shown), options.content] })

const textField = (name, label, rows, text = '') => h('label', {}, label, h('textarea', { name, rows, spellcheck: 'false', autocapitalize: 'off' }, text))

function replace(shown, title, old, { item = '', rows, before = null }) {
  // A text area drops carriage returns, so they are edited as escapes.
  const hasReturns = !old.escaped && old.text.includes('\r')
  const [text, escaped] = hasReturns ? [old.text.replaceAll('\\', '\\\\').replaceAll('\r', '\\r'), true] : [old.text, old.escaped]
  const hint = escaped ? h('p', { class: 'faint' }, `Write ${hasReturns ? 'a carriage return as \\r' : 'bytes as \\x00'} and a backslash as \\\\.`) : null
  return open(shown, {
    title, action: 'Save', content: [before, textField('value', 'Value', rows, text), hint],
    run: ({ value }) => send(shown, 'set', { item, old, value: { text: value, escaped } })
  })
}

export function string(shown) {
  const [{ text, after }] = shown.pages
  return shown.about.type === 'string' && !after ? () => replace(shown, 'Edit value', text, { rows: 10 }) : null
}

export function json(shown) {
  // `values` is an array around the document, unless the document is read in pages.
  const { values, children } = shown.pages[0].document ?? {}
  if (values === undefined || children || toBytes({ text: values }).length > JSON_BYTES) return null
  return () => open(shown, {
    title: 'Edit JSON', action: 'Save', content: textField('value', 'Document', 16, indented(values.slice(1, -1))),
    run: ({ value }) => send(shown, 'set', { old: values, value: value.replace(/\n[ \t]+/g, '\n') })
  })
}

/** Creates a key with its value or first element. Resolves to the key, or to null if the user cancels. */
export async function createKey(dataset, database) {
  const fields = type => ({ string: { value: 'Value' }, [JSON_TYPE]: { value: 'Document' } })[type] ?? TYPES[type]?.add
  const types = known.about.types.filter(({ name }) => fields(name))
  const select = h('select', { name: 'type' }, types.map(({ name }) => h('option', { value: name }, typeName(name))))
  const inputs = h('div', { class: 'fields' })
  const draw = () => show(inputs, Object.entries(fields(select.value)).map(([name, label]) => textField(name, label, name === 'item' ? 1 : 4)))
  select.addEventListener('change', draw)
  draw()
  let created = null
  await dialog({
    title: 'New key', action: 'Create',
    content: [target(database), h('label', {}, 'Name', h('input', { name: 'key', required: true, autocomplete: 'off', spellcheck: 'false' })), h('label', {}, 'Type', select), inputs],
    run: async ({ key, type, item = '', value = '' }) => {
      const id = hex(toBytes({ text: key }))
      const { node } = await send({ about: { id, type, node: '' }, dataset, database }, 'create', { item, value })
      created = { id, key: { text: key }, node }
    }
  })
  return created
}

export function addition(shown) {
  const { noun, add } = TYPES[shown.about.type] ?? {}
  if (!add) return null
  return () => open(shown, {
    title: `Add ${noun}`, action: 'Add', content: Object.entries(add).map(([name, label]) => textField(name, label, 2)),
    run: ({ item = '', value = '' }) => send(shown, 'add', { item, value })
  })
}

const naming = (type, row) => h('p', {}, `${type.noun[0].toUpperCase()}${type.noun.slice(1)}: `, h('span', { class: 'code' }, bytes(row[type.item])))

export function element(shown, row) {
  const type = TYPES[shown.about.type]
  if (!type?.value || 'longitude' in row || !isComplete(row[type.item]) || !isComplete(row[type.value])) return null
  return () => replace(shown, `Edit ${type.value}`, row[type.value], { item: row[type.item], rows: type.value === 'score' ? 1 : 6, before: naming(type, row) })
}

export function removal(shown, row) {
  const type = TYPES[shown.about.type]
  if (!type) return null
  if (!isComplete(row[type.item])) return null
  // Another client may have changed the value, or shifted the list.
  const run = () => send(shown, 'remove', { item: row[type.item], old: row.score ?? '' }, row.value?.digest)
  return () => open(shown, { title: `Remove this ${type.noun}?`, action: 'Remove', destructive: true, content: naming(type, row), run })
}

export function expiry(shown) {
  const seconds = shown.about.ttl === null ? null : Math.ceil(shown.about.ttl / 1000)
  return open(shown, {
    title: 'Set TTL', action: 'Save',
    content: h('label', {}, 'TTL in seconds (empty for no expiry)', h('input', { name: 'value', type: 'number', min: 1, step: 1, value: seconds })),
    run: ({ value }) => value === '' ? send(shown, 'persist') : send(shown, 'expire', { value })
  })
}

/** Deletes the fields or members that match the panel's filter. Other types have no names to match. */
export function matching(shown) {
  const { about, filter } = shown
  if (!filter || !['hash', 'set', 'zset'].includes(about.type)) return null
  const query = { pattern: filter, ...origin(shown) }
  return () => purge(query, { key: about.id, noun: TYPES[about.type].noun, context: context(shown) })
}

export function deleteKey(shown) {
  const [{ digest, after }] = shown.pages
  return open(shown, { title: 'Delete this key?', action: 'Delete', destructive: true, content: h('p', {}, 'This cannot be undone.'), run: () => send(shown, 'delete', {}, after ? '' : digest) })
}
