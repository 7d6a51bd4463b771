// The panel that shows the value of one key.

import { known, request, typeName } from './api.js'
import { documentTree } from './document.js'
import { $, bytes, facts, h, show, table } from './draw.js'
import * as edit from './edit.js'
import { count, entryTime, several, size, ttl } from './format.js'
import { overview } from './series.js'

/** What the panel shows: the key, its database, and the pages read so far. */
let current = null

export const openId = () => current?.key.id

const UNITS = { string: 'Bytes', hash: 'Fields', set: 'Members', zset: 'Members', stream: 'Entries', 'TSDB-TYPE': 'Samples' }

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
  'some members': ['Member (random sample)', 'code', bytes]
}

const column = name => COLUMNS[name] ?? [name[0].toUpperCase() + name.slice(1), 'code', bytes]

function button(text, action, kind = null) {
  const element = h('button', { type: 'button', class: kind }, text)
  element.addEventListener('click', action)
  return element
}

/** A button for a change; none on a read-only console. `change` resolves to whether it was made. */
function editButton(text, change, kind) {
  const own = current
  return change && known.about.write ? button(text, async () => { if (await change()) load(own) }, kind) : null
}

/** Indents JSON without parsing its numbers, which would round large IDs. Other text is returned as it is. */
function indented(text) {
  if (!/^\s*[[{]/.test(text)) return text
  try { JSON.parse(text) } catch { return text }
  let depth = 0
  const line = () => `\n${'  '.repeat(Math.min(depth, 20))}`
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, token => {
    if (token === '{' || token === '[') { depth += 1; return token + line() }
    if (token === '}' || token === ']') { depth -= 1; return line() + token }
    return token === ',' ? `,${line()}` : token === ':' ? ': ' : token.trim()
  })
}

function hyperloglog({ cardinality, encoding }) {
  return h('div', { class: 'estimate' }, h('p', {}, h('strong', {}, count(cardinality)), ' distinct elements, estimated'),
    h('p', { class: 'faint' }, `The standard error is 0.81%. The encoding is ${encoding}.`))
}

function groups(list) {
  const rows = list.map(group => [bytes(group.name), count(group.consumers), count(group.pending), count(group.lag), group.delivered])
  return [
    h('h3', {}, 'Consumer groups'),
    h('div', { class: 'wide-table' }, table([['Group', 'code'], ['Consumers', 'number'], ['Pending', 'number'], ['Lag', 'number'], ['Last delivered ID', 'number']], rows, 'None.')),
    h('h3', {}, 'Entries, newest first')
  ]
}

function elements({ about, pages }) {
  // Only some pages of a hash may have a TTL column.
  const names = [...new Set(pages.flatMap(page => page.columns))]
  const rows = pages.flatMap(page => page.rows.map(row => Object.fromEntries(page.columns.map((name, at) => [name, row[at]]))))
  const head = names.map(name => name === 'place' && about.type === 'zset' ? ['Rank', 'number'] : column(name))
  const cells = row => [
    ...names.map(name => column(name)[2](row[name] ?? null)),
    ...(known.about.write ? [[editButton('Edit', edit.element(current, row), 'small'), ' ', editButton('Remove', edit.removal(current, row), 'small')]] : [])
  ]
  return h('div', { class: 'wide-table' }, table(known.about.write ? [...head, ['', 'number']] : head, rows.map(cells), 'Empty.'))
}

/** Without a node, the backend finds the key's current owner, also after a failover or a reshard. */
const read = (own, view, after) => request('key', { node: known.state.cluster ? '' : own.key.node, db: own.database, key: own.key.id, view, after })

async function readDocument(own, after) {
  const { value } = await read(own, own.view, after)
  if (!value.document) throw new Error('The key is no longer a JSON document.')
  return value.document
}

function content() {
  const { pages } = current
  const [first] = pages
  if (first.hyperloglog) return hyperloglog(first.hyperloglog)
  if (first.document) return documentTree(first.document, readDocument.bind(null, current))
  if (first.series) return [overview(first.series), elements(current)]
  if (first.columns) return [first.groups ? groups(first.groups) : null, elements(current)]
  const isPlain = !first.text.escaped && !first.after
  return h('pre', { tabindex: 0 }, isPlain ? indented(first.text.text) : pages.map(page => page.text.text))
}

function heading(name) {
  const own = current
  const back = () => { close(); own.onChange() }
  return h('div', { class: 'heading' }, h('h2', {}, bytes(name)), button('Close', back, 'small'))
}

function draw() {
  const own = current
  const { about, pages } = own
  const [first] = pages
  const isGeo = first.columns?.includes('longitude')
  const kind = first.hyperloglog ? 'HyperLogLog (string)' : isGeo ? 'geo set (sorted set)' : typeName(about.type)
  const switchTo = (text, view) => button(text, () => load(Object.assign(own, { view })))
  const remove = async () => {
    if (!await edit.deleteKey(own)) return
    close()
    own.onChange(about.id, own.database, null)
  }
  const loaded = pages.reduce((sum, page) => sum + (page.rows?.length ?? 0), 0)
  $('value').replaceChildren(h('div', {},
    heading(about.key),
    facts([['Type', kind], ['Encoding', about.encoding], ['TTL', ttl(about.ttl)], ['Memory', size(about.memory)],
      [UNITS[about.type] ?? 'Elements', count(first.count)], ['Node', about.node]]),
    h('p', { class: 'choice actions' },
      button('Refresh', () => load(own)),
      about.type === 'zset' ? switchTo(isGeo ? 'View as sorted set' : 'View as geo set', isGeo ? 'raw' : 'geo') : null,
      about.type === 'string' && (first.hyperloglog || own.view === 'raw') ? switchTo(first.hyperloglog ? 'View bytes' : 'View as HyperLogLog', first.hyperloglog ? 'raw' : 'auto') : null,
      editButton('Edit value', first.hyperloglog ? null : edit.string(own) ?? edit.json(own, indented)),
      editButton('Add', isGeo ? null : edit.addition(own)),
      editButton('Set TTL', () => edit.expiry(own)),
      known.about.write ? button('Delete key', remove, 'danger') : null),
    content(),
    pages.at(-1).after && !first.hyperloglog ? h('p', { class: 'choice' }, button('Load more', () => load(own, pages.at(-1).after)),
      first.rows ? h('span', { class: 'faint' }, `${count(loaded)} of ${several(first.count, 'element')}`) : null) : null))
}

/** Reads the first page again, or appends the page that starts at `after`. */
async function load(own, after = '') {
  const turn = own.turn = (own.turn ?? 0) + 1
  const isWanted = () => own === current && turn === own.turn
  // Later pages must have the columns of the first.
  const view = after && own.about.type === 'zset' ? (own.pages[0].columns.includes('longitude') ? 'geo' : 'raw') : own.view
  try {
    const reply = await read(own, view, after)
    if (!isWanted()) return
    if (after && reply.about.type !== own.about.type) return load(own)
    Object.assign(own, { about: reply.about, pages: after ? [...own.pages, reply.value] : [reply.value] })
    draw()
    own.onChange(own.key.id, own.database, reply.about)
  } catch (error) {
    if (isWanted()) $('value').replaceChildren(heading(own.key.key), h('p', { class: 'warning', role: 'alert' }, error.message))
  }
}

/** Shows a key. `onChange(id, database, about)` is called whenever the panel learns something new about it. */
export function open(key, database, onChange) {
  current = { key, database, onChange, view: 'auto' }
  $('value').classList.add('open')
  $('value').replaceChildren(heading(key.key), h('p', { class: 'faint' }, 'Loading…'))
  load(current)
}

export function close() {
  current = null
  $('value').classList.remove('open')
  $('value').replaceChildren()
  show($('value'), h('p', { class: 'faint' }, 'Select a key to see its value.'))
}
