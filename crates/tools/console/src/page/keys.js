// The key browser: scans the keyspace and lists the keys found, as a prefix tree or a flat list.

import { known, request, typeName } from './api.js'
import { choose, dataset, selected } from './dataset.js'
import { target } from './dialog.js'
import { $, bytes, h, show } from './draw.js'
import * as edit from './edit.js'
import { count, hex, several, size, toBytes, ttl } from './format.js'
import { purge } from './purge.js'
import { prefixPattern, rows as treeRows } from './tree.js'
import * as value from './value.js'

/** Keys loaded before the scan pauses, and rows in the list of largest keys. */
const BATCH = 1000
const LARGEST = 100

/** The current scan. A new search replaces the object, which ends the old scan. */
let scan = null

/** What the list and the open key belong to; null before the first poll. */
let shown = null

const primaries = () => known.state?.nodes.filter(node => dataset().primaries.includes(node.place)) ?? []

/** The keys in a database, over all primaries. */
const keysIn = db => primaries().reduce((sum, node) => sum + (node.databases[db] ?? 0), 0)

const sleep = millis => new Promise(resolve => setTimeout(resolve, millis))

function row({ key, label, depth = 0 }) {
  return h('tr', { 'data-id': key.id },
    h('td', {}, h('div', { class: 'entry' }, indent(depth),
      h('button', { type: 'button', class: 'key', 'data-key': key.id, title: key.key.text, 'aria-current': value.isOpen(key.id, scan.query.db) ? 'true' : null },
        bytes({ ...key.key, text: label ?? key.key.text })))),
    h('td', { class: 'type' }, typeName(key.type) ?? 'no access'), h('td', { class: key.ttl === null ? 'number faint' : 'number' }, ttl(key.ttl)), h('td', { class: 'number' }, size(key.memory)))
}

const indent = depth => Array.from({ length: Math.min(depth, 8) }, () => h('span', { class: 'indent' }))

function groupRow({ group, label, depth, isOpen }) {
  return h('tr', { 'data-id': `prefix ${group.id}` },
    h('td', { colspan: 3 }, h('div', { class: 'entry' }, indent(depth),
      h('button', { type: 'button', class: 'prefix', 'data-toggle': group.id, 'aria-expanded': String(isOpen) }, label),
      h('span', { class: 'faint number' }, `${count(group.count)}${scan.after ? '+' : ''}`),
      isOpen && scan.after ? h('button', { type: 'button', class: 'small', 'data-pattern': prefixPattern(group) }, 'Scan this prefix') : null)),
    h('td', { class: 'number faint' }, size(group.memory)))
}

function moreRow({ hidden, id, depth }) {
  return h('tr', { 'data-id': `more ${id}` }, h('td', { colspan: 4 }, h('div', { class: 'entry' }, indent(depth),
    h('button', { type: 'button', class: 'small', 'data-extend': id }, `Show more (${count(hidden)} hidden)`))))
}

function drawList() {
  if (!scan || !known.state) return
  const keys = [...scan.keys.values()]
  const rows = scan.isLargest ? keys.map(key => ({ key })) : treeRows(keys, scan, $('layout').value === 'tree' ? $('separator').value : '')
  show($('list').tBodies[0], rows.map(one => one.key ? row(one) : one.group ? groupRow(one) : moreRow(one)))
  const all = keysIn(scan.query.db)
  const isFiltered = scan.isLargest || scan.query.pattern !== '' || scan.query.type !== ''
  const scanned = isFiltered ? `; scanned about ${count(Math.min(scan.looked, all))} of ${count(all)}` : ' loaded so far'
  const found = scan.isLargest ? `${several(keys.length, 'key')}, largest first` : several(keys.length, 'key')
  show($('found'), scan.error ?? (scan.isExact ? 'The key with this exact name.' : `${found}${scan.after === null ? `; ${skipped() ?? 'scan complete'}` : scanned}`))
  show($('more'), scan.isExact ? 'Scan for more' : 'Load more')
  $('more').hidden = scan.isRunning || !(scan.after || scan.isExact)
  $('purge').hidden = !known.about.write || scan.query.pattern === '' || scan.isExact || scan.isLargest || keys.length === 0
}

/** Says how many shards a scan leaves out; null if none. */
function skipped() {
  const { missing, cluster } = dataset()
  return cluster && missing > 0 ? `${several(missing, 'shard')} could not be scanned` : null
}

/** Scans until a batch of keys is loaded. A search for the largest keys runs to the end, at a quarter of full speed. */
async function proceed() {
  const own = scan
  const wanted = own.isLargest ? Infinity : own.keys.size + BATCH
  Object.assign(own, { isRunning: true, isExact: false, error: null })
  $('more').hidden = true
  while (own === scan && own.isRunning) {
    const began = Date.now()
    try {
      const page = await request(own.isLargest ? 'largest' : 'keys', { ...own.query, after: own.after })
      for (const key of page.keys) own.keys.set(key.id, key)
      if (own.isLargest) own.keys = new Map([...own.keys].sort(([, one], [, other]) => other.memory - one.memory).slice(0, LARGEST))
      Object.assign(own, { after: page.after, looked: own.looked + page.looked, isRunning: page.after !== null && own.keys.size < wanted })
    } catch (error) {
      Object.assign(own, { error: error.message, isRunning: false })
    }
    drawList()
    if (own.isLargest) await sleep(3 * (Date.now() - began))
    while (own === scan && own.isRunning && $('view-keys').hidden) await sleep(500)
    if (!own.isRunning) return
  }
}

/** Opens the key whose name was typed, if there is one. Otherwise it scans. */
async function search({ isLargest = false, opened = new Set(), mayBeName = false } = {}) {
  const query = { pattern: $('pattern').value, type: $('type').value, dataset: dataset().id, db: selected.database }
  const own = scan = { query, isLargest, keys: new Map(), after: '', looked: 0, opened, extended: new Map() }
  show($('list').tBodies[0])
  show($('found'), 'Scanning…')
  $('more').hidden = $('purge').hidden = true
  const key = hex(toBytes({ text: query.pattern, escaped: /\\x[0-9a-f]{2}/i.test(query.pattern) }))
  // If the lookup fails for another reason than a missing key, the scan reports that.
  const { about } = mayBeName && key ? await request('key', { dataset: query.dataset, db: query.db, key }).catch(() => ({})) : {}
  if (own !== scan) return
  if (!about || !['', about.type].includes(query.type)) return proceed()
  own.isExact = true
  own.keys.set(about.id, about)
  reveal(about)
}

async function deleteMatching() {
  const [{ node, history }] = scan.keys.values()
  const query = { ...scan.query, near: node, history }
  const context = [query.type ? h('p', {}, `Type: ${typeName(query.type)}`) : null, target(query.db)]
  if (!await purge(query, { noun: 'key', context })) return
  reveal(null)
  search()
}

/** Keeps the list in line with what the value panel has read: `about` is null for a deleted key. */
function update(id, database, about) {
  if (scan?.keys.has(id) && String(database) === String(scan.query.db)) {
    if (about) scan.keys.set(id, about)
    else scan.keys.delete(id)
  }
  drawList()
}

/** Opens a key, or with null closes it, by changing the URL: `#keys?db=0&key=NAME`, or `hex=` for a name that is not text. */
export function reveal(key) {
  const name = key && (key.key.escaped || key.key.whole ? { hex: key.id } : { key: key.key.text })
  const where = dataset().default ? {} : { dataset: dataset().id }
  const hash = key ? `#keys?${new URLSearchParams({ db: selected.database, ...name, ...where })}`.replaceAll('%3A', ':') : '#keys'
  if (hash !== location.hash) history.pushState(null, '', hash)
  value.close()
  dispatchEvent(new Event('hashchange'))
}

/** Shows the key that the URL names. */
export function enter() {
  if (!known.state) return
  const url = new URLSearchParams(location.hash.slice('#keys'.length))
  const text = url.get('key') ?? url.get('hex')?.replace(/../g, '\\x$&')
  const id = url.get('hex') ?? hex(toBytes({ text: text ?? '' }))
  $('keys-link').hash = location.hash
  if (scan && scan.query.db !== selected.database) scan = null
  if (text !== undefined) choose(url.get('dataset') ?? known.state.datasets.find(one => one.nodes.includes(url.get('node')))?.id ?? '')
  if (dataset().id !== shown?.id) forget()
  if (/^\d+$/.test(url.get('db')) && url.get('db') !== selected.database) {
    selected.database = url.get('db')
    if (scan) search()
  }
  if (text === undefined) value.close()
  else if (!value.isOpen(id, selected.database)) value.open({ id, key: { text } }, { dataset: dataset().id, database: selected.database, onChange: update, onClose: () => reveal(null) })
  drawList()
}

function forget() {
  [shown, scan] = [dataset(), null]
  show($('list').tBodies[0])
  $('more').hidden = $('purge').hidden = true
  value.close()
}

/** Drops what was read from another dataset. If a single server has another primary now, it lists the keys again. */
export function follow() {
  const now = dataset()
  if (now.id === shown?.id) {
    if (now.members || now.primaries.length === 0) return
    if (now.primaries[0] !== shown.primaries[0]) scan = null
    shown = now
    return
  }
  // While the console still discovers its servers, the URL may name a key that it has yet to open.
  const isStarting = !shown || (now.default && shown.default !== false && shown.primaries.length === 0)
  forget()
  if (!isStarting) $('keys-link').hash = '#keys'
  if ($('view-keys').hidden) return
  if (isStarting) enter()
  else history.replaceState(null, '', '#keys')
}

async function create() {
  const key = await edit.createKey(dataset().id, selected.database)
  if (!key) return
  search()
  reveal(key)
}

function click(event) {
  const { key, toggle, extend, pattern } = event.target.closest('button')?.dataset ?? {}
  if (key !== undefined) reveal(scan.keys.get(key))
  if (toggle !== undefined && !scan.opened.delete(toggle)) scan.opened.add(toggle)
  if (extend !== undefined) scan.extended.set(extend, (scan.extended.get(extend) ?? 0) + 1)
  if (pattern === undefined) return drawList()
  $('pattern').value = pattern
  search({ opened: scan.opened })
}

/** Lists every database that has keys, and the first empty ones. */
function drawDatabases(state) {
  const used = primaries().flatMap(node => Object.keys(node.databases))
  const all = [...new Set([...Array(Math.min(state.databases ?? 16, 256)).keys(), ...used, selected.database].map(Number))].sort((one, other) => one - other)
  show($('db'), all.map(db => h('option', { value: db }, keysIn(db) > 0 ? `${db} (${several(keysIn(db), 'key')})` : String(db))))
  if ($('db').value !== selected.database) $('db').value = selected.database
  $('db-label').hidden = dataset().cluster && selected.database === '0'
}

export function draw(state) {
  drawDatabases(state)
  if (scan) return
  // The first scan starts once every node has been polled, so that it covers all primaries.
  if (state.nodes.some(node => node.state === 'new')) show($('found'), 'Connecting…')
  else if (primaries().length > 0) search()
  else show($('found'), dataset().name || state.datasets.length === 0 ? 'No primary is reachable.' : 'Choose a dataset in the header.')
}

export function begin() {
  show($('type'), h('option', { value: '' }, 'all'), known.about?.types.map(({ name, label }) => h('option', { value: name }, label)))
  $('create').hidden = !known.about?.write
  $('create').addEventListener('click', create)
  $('largest').addEventListener('click', () => search({ isLargest: true }))
  $('layout').addEventListener('change', () => { $('separator-label').hidden = $('layout').value !== 'tree'; drawList() })
  $('separator').addEventListener('input', drawList)
  $('db').addEventListener('change', () => { selected.database = $('db').value; reveal(null); search() })
  $('purge').addEventListener('click', deleteMatching)
  $('list').addEventListener('click', click)
  $('search').addEventListener('submit', event => { event.preventDefault(); search({ mayBeName: true }) })
  $('value').addEventListener('keydown', event => { if (event.key === 'Escape' && !event.target.value) reveal(null) })
  $('more').addEventListener('click', proceed)
  value.close()
}
