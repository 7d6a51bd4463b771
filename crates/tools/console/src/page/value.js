// The panel that shows the value of one key.

import { known, request, typeName } from './api.js'
import { groups } from './consumers.js'
import { dialog } from './dialog.js'
import { documentTree } from './document.js'
import { $, button, bytes, facts, h, show, table, wide } from './draw.js'
import * as edit from './edit.js'
import { count, entryTime, hex, several, size, toBytes, ttl } from './format.js'
import { overview } from './series.js'
import { viewer } from './viewer.js'

/** What the panel shows: the key, its database, and the pages read so far. */
let current = null

export const isOpen = (id, database) => current?.key.id === id && current.database === database

const UNITS = { string: 'Bytes', hash: 'Fields', set: 'Members', zset: 'Members', stream: 'Entries', 'TSDB-TYPE': 'Samples' }

/** What the filter of each type matches. */
const FILTERS = { hash: 'fields', set: 'members', zset: 'members', list: 'values', array: 'values', stream: 'entries' }

const degrees = text => text === null ? '–' : Number(text).toFixed(6)

/** The heading, class and renderer of each column that the backend sends. */
const COLUMNS = {
  place: ['Index', 'number', String],
  index: ['Index', 'number', String],
  score: ['Score', 'number code', bytes],
  longitude: ['Longitude', 'number', degrees],
  latitude: ['Latitude', 'number', degrees],
  id: ['Time and ID', 'number entry-id', id => [h('time', {}, entryTime(id)), h('div', { class: 'faint' }, id)]],
  timestamp: ['Time', 'number entry-id', time => [h('time', {}, entryTime(time)), h('div', { class: 'faint' }, time)]],
  'time to live': ['TTL', 'number', ttl],
  'some members': ['Member (random sample)', 'code', data],
  field: ['Field', 'code field', data],
  fields: ['Fields', 'code', ({ pairs }, page) => pairs.map(([name, value]) => h('div', { class: 'pair' }, h('span', {}, bytes(name), ': '), data(value, page, name)))]
}

const column = name => COLUMNS[name] ?? [name[0].toUpperCase() + name.slice(1), 'code', data]

/** The parameters by which the backend finds the key's current owner, also after a failover or a reshard. */
const locate = own => ({ dataset: own.dataset, near: own.about?.node ?? own.key.node ?? '', db: own.database, key: own.key.id })

/** A cell that opens in the viewer. A truncated one is read again, from the page that listed it. */
function data(cell, page, name) {
  if (!cell?.text || (cell.whole && !cell.digest)) return bytes(cell)
  const own = current
  const source = () => cell.whole ? { ...locate(own), ...page.part, type: own.about.type, digest: cell.digest } : { bytes: hex(toBytes(cell)) }
  const view = () => dialog({ title: [bytes(own.about.key), name === undefined ? null : [' › ', bytes(name)]], content: viewer(source(), own.about.key.text) })
  return button(h('span', { title: 'Open in full' }, bytes(cell)), view, 'cell')
}

/** A button for a change; none on a read-only console. `change` resolves to whether it was made. */
function editButton(text, change, kind) {
  const own = current
  return change && known.about.write ? button(text, async () => { if (await change()) load(own) }, kind) : null
}

function hyperloglog({ cardinality, encoding }) {
  return h('div', { class: 'estimate' }, h('p', {}, h('strong', {}, count(cardinality)), ' distinct elements, estimated'),
    h('p', { class: 'faint' }, `The standard error is 0.81%. The encoding is ${encoding}.`))
}

function elements({ about, pages }) {
  // Only some pages of a hash or set may have a TTL column.
  const names = [...new Set(pages.flatMap(page => page.columns))]
  const rows = pages.flatMap(page => page.rows.map(row => [Object.fromEntries(page.columns.map((name, at) => [name, row[at]])), page]))
  const head = names.map(name => name === 'place' && about.type === 'zset' ? ['Rank', 'number'] : column(name))
  const cells = ([row, page]) => [
    ...names.map(name => column(name)[2](row[name] ?? null, page, row.field ?? row.place ?? row.index)),
    ...(known.about.write ? [[editButton('Edit', edit.element(current, row), 'small'), ' ', editButton('Remove', edit.removal(current, row), 'small')]] : [])
  ]
  return wide('Elements', rows.length > 0 && FILTERS[about.type] ? h('small', {}, 'Select a value to see it in full, decoded.') : null,
    table(known.about.write ? [...head, [h('span', { class: 'hidden' }, 'Actions'), 'number']] : head, rows.map(cells), current.filter ? 'Nothing matches.' : 'Empty.'))
}

function filterForm(own) {
  const input = h('input', { type: 'search', value: own.filter, placeholder: 'a part, or a pattern', autocapitalize: 'off', spellcheck: 'false' })
  const submit = h('button', {}, 'Filter')
  const form = h('form', { class: 'choice filter' }, h('label', { class: 'wide' }, `Find ${FILTERS[own.about.type]}`, input), submit,
    editButton('Delete matching', edit.matching(own), 'danger'))
  form.addEventListener('submit', async event => {
    event.preventDefault()
    show(submit, 'Searching…')
    await load(own, '', input.value)
    $('value').querySelector('.filter input')?.focus()
  })
  return form
}

async function readDocument(own, after) {
  const { value } = await request('key', { ...locate(own), after })
  if (!value.document) throw new Error('The key is no longer a JSON document.')
  return value.document
}

async function openEntry(id) {
  const part = { view: 'raw', filter: '', after: id }
  const fields = ({ value: { rows } }) => {
    if (rows?.[0]?.[0] !== id) throw new Error('The entry was deleted or trimmed from the stream.')
    return h('div', { class: 'code' }, COLUMNS.fields[2](rows[0][1], { part }))
  }
  const content = await request('key', { ...locate(current), ...part }).then(fields).catch(error => h('p', { class: 'warning' }, error.message))
  dialog({ title: `Entry ${id}`, content })
}

function content() {
  const { about, pages, view } = current
  const [first] = pages
  if (first.hyperloglog) return hyperloglog(first.hyperloglog)
  if (first.document && view !== 'raw') return documentTree(first.document, readDocument.bind(null, current))
  if (first.series) return [overview(first.series), elements(current)]
  if (first.columns) return [first.groups ? groups(locate(current), first.groups, openEntry) : null, FILTERS[about.type] ? filterForm(current) : null, elements(current)]
  return viewer({ ...locate(current), type: about.type }, about.key.text)
}

/** Redraws the panel. The focus stays in it: on the button with the same label, if there is only one. */
function redraw(...content) {
  const [panel, focused] = [$('value'), document.activeElement]
  const hadFocus = panel.contains(focused)
  panel.replaceChildren(...content)
  const same = [...panel.querySelectorAll('button')].filter(one => focused.tagName === 'BUTTON' && one.textContent === focused.textContent)
  if (hadFocus) (same.length === 1 ? same[0] : panel).focus({ preventScroll: true })
}

const heading = name => h('div', { class: 'heading' }, h('h2', {}, bytes(name)), button('Close', current.onClose, 'small'))

function draw() {
  const own = current
  const { about, pages } = own
  const [first] = pages
  const isGeo = first.columns?.includes('longitude')
  const kind = first.hyperloglog ? 'HyperLogLog (string)' : isGeo ? 'geo set (sorted set)' : typeName(about.type)
  const switchTo = (text, view) => button(text, () => load(Object.assign(own, { view })))
  const remove = async () => {
    if (!await edit.deleteKey(own)) return
    own.onChange(about.id, own.database, null)
    own.onClose()
  }
  const loaded = pages.reduce((sum, page) => sum + (page.rows?.length ?? 0), 0)
  redraw(h('div', {},
    heading(about.key),
    facts([['Type', kind], ['Encoding', about.encoding], ['TTL', ttl(about.ttl)], ['Memory', size(about.memory)],
      [UNITS[about.type] ?? 'Elements', count(first.count)], ['Node', about.node]]),
    h('p', { class: 'choice actions' },
      button('Refresh', () => load(own)),
      about.type === 'zset' && !own.filter ? switchTo(isGeo ? 'View as sorted set' : 'View as geo set', isGeo ? 'raw' : 'geo') : null,
      about.type === 'string' && (first.hyperloglog || own.view === 'raw') ? switchTo(first.hyperloglog ? 'View bytes' : 'View as HyperLogLog', first.hyperloglog ? 'raw' : 'auto') : null,
      first.document ? switchTo(own.view === 'raw' ? 'View as tree' : 'View as text', own.view === 'raw' ? 'auto' : 'raw') : null,
      editButton('Edit value', first.hyperloglog ? null : edit.string(own) ?? edit.json(own)),
      editButton('Add', isGeo ? null : edit.addition(own)),
      editButton('Set TTL', () => edit.expiry(own)),
      known.about.write ? button('Delete key', remove, 'danger') : null),
    content(),
    first.rows && pages.at(-1).after ? h('p', { class: 'choice' }, button('Load more', () => load(own, pages.at(-1).after)),
      h('span', { class: 'faint' }, own.filter ? `${several(loaded, 'match', 'matches')} so far` : `${count(loaded)} of ${several(first.count, 'element')}`)) : null))
}

/** Reads the first page again, or appends the page that starts at `after`. */
async function load(own, after = '', filter = own.filter) {
  const turn = own.turn = (own.turn ?? 0) + 1
  const isWanted = () => own === current && turn === own.turn
  try {
    let part = { view: own.view, filter, after }
    let reply = await request('key', { ...locate(own), ...part })
    const first = reply.value
    // A filter may match nothing on many pages.
    while (isWanted() && reply.value.rows?.length === 0 && reply.value.after) {
      part = { ...part, after: reply.value.after }
      reply = await request('key', { ...locate(own), ...part })
    }
    if (!isWanted()) return
    if (after && reply.about.type !== own.about.type) return load(own)
    Object.assign(own, { filter, about: reply.about, pages: [...(after ? own.pages : []), { ...reply.value, groups: first.groups, part }] })
    draw()
    own.onChange(own.key.id, own.database, reply.about)
  } catch (error) {
    if (isWanted()) redraw(heading(own.key.key), h('p', { class: 'warning', role: 'alert' }, error.message), button('Refresh', () => load(own)))
  }
}

/** Shows a key. `onChange(id, database, about)` is called whenever the panel learns something new about it, and `onClose` to close it. */
export function open(key, { dataset, database, onChange, onClose }) {
  current = { key, dataset, database, onChange, onClose, view: 'auto', filter: '' }
  $('value').classList.add('open')
  $('value').replaceChildren(heading(key.key), h('p', { class: 'faint' }, 'Loading…'))
  $('value').focus({ preventScroll: true })
  load(current)
}

export function close() {
  const [id, hadFocus] = [current?.key.id, $('value').contains(document.activeElement)]
  current = null
  $('value').classList.remove('open')
  if (hadFocus) ([...$('list').querySelectorAll('.key')].find(one => one.dataset.key === id) ?? $('pattern')).focus()
  $('value').replaceChildren()
  show($('value'), h('p', { class: 'faint' }, 'Select a key to see its value.'))
}
