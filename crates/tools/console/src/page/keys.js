// The key browser: scans the keyspace and lists the keys found, as a prefix tree or a flat list.

import { known, request, typeName } from './api.js'
import { $, bytes, h, show } from './draw.js'
import * as edit from './edit.js'
import { count, several, size, ttl } from './format.js'
import { prefixPattern, rows as treeRows } from './tree.js'
import * as value from './value.js'

/** Keys loaded before the scan pauses, and rows in the list of largest keys. */
const BATCH = 1000
const LARGEST = 100

/** The current scan. A new search replaces the object, which ends the old scan. */
let scan = null

const sleep = millis => new Promise(resolve => setTimeout(resolve, millis))

function row({ key, label, depth = 0 }) {
  return h('tr', { 'data-id': key.id },
    h('td', {}, h('div', { class: 'entry' }, indent(depth),
      h('button', { type: 'button', class: 'key', 'data-key': key.id, title: key.key.text, 'aria-current': value.openId() === key.id ? 'true' : null },
        bytes({ ...key.key, text: label ?? key.key.text })))),
    h('td', { class: 'type' }, typeName(key.type)), h('td', { class: key.ttl === null ? 'number faint' : 'number' }, ttl(key.ttl)), h('td', { class: 'number' }, size(key.memory)))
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
  if (!scan) return
  const keys = [...scan.keys.values()]
  const rows = scan.isLargest ? keys.map(key => ({ key })) : treeRows(keys, scan, $('layout').value === 'tree')
  show($('list').tBodies[0], rows.map(one => one.key ? row(one) : one.group ? groupRow(one) : moreRow(one)))
  const all = known.state.nodes.filter(node => node.role === 'primary').reduce((sum, node) => sum + node.keys, 0)
  const isFiltered = scan.isLargest || scan.query.pattern !== '' || scan.query.type !== ''
  const scanned = isFiltered ? `; scanned about ${count(Math.min(scan.looked, all))} of ${count(all)}` : ' loaded so far'
  const found = scan.isLargest ? `${several(keys.length, 'key')}, largest first` : several(keys.length, 'key')
  const isScanned = place => known.state.nodes.some(node => node.place === place && node.state === 'up')
  const skipped = new Set(known.state.slots.map(([, , owner]) => owner).filter(owner => owner !== null && !isScanned(owner))).size
  const end = skipped > 0 ? `; ${several(skipped, 'shard')} could not be scanned` : '; scan complete'
  show($('found'), scan.error ?? `${found}${scan.after === null ? end : scanned}`)
  $('more').hidden = scan.isRunning || !scan.after
}

/** Scans until a batch of keys is loaded. A search for the largest keys runs to the end, at a quarter of full speed. */
async function proceed() {
  const own = scan
  const wanted = own.isLargest ? Infinity : own.keys.size + BATCH
  Object.assign(own, { isRunning: true, error: null })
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

function search(isLargest = false) {
  const query = { pattern: $('pattern').value, type: $('type').value, db: $('db').value || 0 }
  scan = { query, isLargest, keys: new Map(), after: '', looked: 0, opened: new Set(), extended: new Map() }
  show($('list').tBodies[0])
  show($('found'), 'Scanning…')
  proceed()
}

/** Keeps the list in line with what the value panel has read: `about` is null for a deleted key. */
function update(id, database, about) {
  if (scan?.keys.has(id) && String(database) === String(scan.query.db)) {
    if (about) scan.keys.set(id, about)
    else scan.keys.delete(id)
  }
  drawList()
}

/** Opens a key that another view has found. */
export function reveal(key) {
  location.hash = 'keys'
  value.open(key, $('db').value || 0, update)
}

async function create() {
  const key = await edit.createKey($('db').value || 0)
  if (!key) return
  search()
  reveal(key)
}

function click(event) {
  const { key, toggle, extend, pattern } = event.target.closest('button')?.dataset ?? {}
  if (key !== undefined) value.open(scan.keys.get(key), scan.query.db, update)
  if (toggle !== undefined && !scan.opened.delete(toggle)) scan.opened.add(toggle)
  if (extend !== undefined) scan.extended.set(extend, (scan.extended.get(extend) ?? 0) + 1)
  if (pattern === undefined) return drawList()
  const { opened } = scan
  $('pattern').value = pattern
  search()
  scan.opened = opened
}

export function draw(state) {
  $('db-label').hidden = state.cluster
  if (scan) return
  // The first scan starts once every node has been polled, so that it covers all primaries.
  if (state.nodes.some(node => node.state === 'new')) show($('found'), 'Connecting…')
  else if (state.nodes.some(node => node.role === 'primary' && node.state === 'up')) search()
  else show($('found'), 'No primary is reachable.')
}

export function begin() {
  $('db').value = known.about?.database ?? 0
  show($('type'), h('option', { value: '' }, 'all'), known.about?.types.map(({ name, label }) => h('option', { value: name }, label)))
  $('create').hidden = !known.about?.write
  $('create').addEventListener('click', create)
  $('largest').addEventListener('click', () => search(true))
  $('layout').addEventListener('change', drawList)
  $('list').addEventListener('click', click)
  $('search').addEventListener('submit', event => { event.preventDefault(); search() })
  $('more').addEventListener('click', proceed)
  value.close()
}
