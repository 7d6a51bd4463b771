// The key browser: scans the keyspace and lists the keys found, as a prefix tree or a flat list. The address says what to list.

import { address, go, opening } from './address.js'
import { known, request, typeName } from './api.js'
import { dataset } from './dataset.js'
import { target } from './dialog.js'
import { $, bytes, h, show } from './draw.js'
import * as edit from './edit.js'
import { count, hex, several, size, toBytes, ttl } from './format.js'
import * as prefixes from './prefixes.js'
import { purge } from './purge.js'
import { prefixPattern, rows as treeRows } from './tree.js'
import * as value from './value.js'

/** Keys loaded before the scan pauses. */
const BATCH = 1000

/** The current scan. A new search replaces the object, which ends the old scan. */
let scan = null

/** The search in the address when the form was last filled from it, and whether the user has just submitted it. */
let [listed, isSubmitted] = [null, false]

/** What the list and the open key belong to; null before the first poll. */
let shown = null

const primaries = (places = dataset().primaries) => known.state?.nodes.filter(node => places.includes(node.place)) ?? []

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
    h('td', { class: 'number faint' }, `${size(group.memory)}${scan.after ? '+' : ''}`))
}

function moreRow({ hidden, id, depth }) {
  return h('tr', { 'data-id': `more ${id}` }, h('td', { colspan: 4 }, h('div', { class: 'entry' }, indent(depth),
    h('button', { type: 'button', class: 'small', 'data-extend': id }, `Show more (${count(hidden)} hidden)`))))
}

function drawList() {
  if (!scan || !known.state) return
  const { mode, report, query } = scan
  const keys = [...scan.keys.values()]
  const rows = mode === 'largest' ? keys.map(key => ({ key })) : treeRows(keys, scan, $('layout').value === 'tree' ? $('separator').value : '')
  show($('list').tBodies[0], rows.map(one => one.key ? row(one) : one.group ? groupRow(one) : moreRow(one)))
  prefixes.draw(report)
  const all = keysIn(query.db)
  const isFiltered = mode !== 'keys' || query.pattern !== '' || query.type !== ''
  const scanned = isFiltered ? `; scanned about ${count(Math.min(scan.looked, all))} of ${count(all)}` : ' loaded so far'
  const found = report ? `${size(report.total.memory)} in ${several(report.total.keys, 'key')}` : `${several(keys.length, 'key')}${mode === 'largest' ? ', largest first' : ''}`
  show($('found'), scan.error ?? (scan.isExact ? 'The key with this exact name.' : `${found}${scan.after === null ? `; ${skipped() ?? 'scan complete'}` : scanned}`))
  show($('more'), scan.isExact ? 'Scan for more' : 'Load more')
  $('more').hidden = scan.isRunning || mode === 'prefixes' || !(scan.after || scan.isExact)
  $('purge').hidden = !known.about.write || query.pattern === '' || scan.isExact || mode !== 'keys' || keys.length === 0
}

/** Says what a scan has left out; null if nothing. */
function skipped() {
  const { missing, cluster } = dataset()
  if (cluster && missing > 0) return `${several(missing, 'shard')} could not be scanned`
  return scan.refused > 0 ? `${several(scan.refused, 'key')} could not be measured` : null
}

/** Scans until a batch of keys is loaded. A search for the largest keys or prefixes runs to the end, at a quarter of full speed. */
async function proceed() {
  const own = scan
  const wanted = own.mode === 'keys' ? own.keys.size + BATCH : Infinity
  Object.assign(own, { isRunning: true, isExact: false, error: null })
  $('more').hidden = true
  while (own === scan && own.isRunning) {
    const began = Date.now()
    try {
      const page = await request(own.mode, { ...own.query, separator: own.separator, after: own.after })
      if (page.prefixes) own.report = { ...page, pattern: own.query.pattern }
      for (const key of page.keys ?? []) own.keys.set(key.id, key)
      if (page.limit) own.keys = new Map([...own.keys].sort(([, one], [, other]) => other.memory - one.memory).slice(0, page.limit))
      own.refused += page.refused ?? 0
      Object.assign(own, { after: page.after, looked: own.looked + page.looked, isRunning: page.after !== null && own.keys.size < wanted })
    } catch (error) {
      Object.assign(own, { error: error.message, isRunning: false })
    }
    drawList()
    if (own.mode !== 'keys') await sleep(3 * (Date.now() - began))
    while (own === scan && own.isRunning && $('view-keys').hidden) await sleep(500)
    if (!own.isRunning) return
  }
}

/** Runs the search in the address. It lists only the key with exactly that name if there is one, and opens it after a submit. */
async function search() {
  const { pattern, type, db, separator, show: wanted } = address()
  const [query, opens] = [{ pattern, type, dataset: dataset().id, db }, isSubmitted]
  const mode = ['largest', 'prefixes'].includes(wanted) ? wanted : 'keys'
  const own = scan = { query, mode, separator, keys: new Map(), after: '', looked: 0, refused: 0, opened: new Set(), extended: new Map() }
  isSubmitted = false
  $('list').hidden = mode === 'prefixes'
  show($('found'), 'Scanning…')
  const key = hex(toBytes({ text: pattern, escaped: /\\x[0-9a-f]{2}/i.test(pattern) }))
  // If the lookup fails for another reason than a missing key, the scan reports that.
  const { about } = mode === 'keys' && key ? await request('key', { dataset: query.dataset, db, key }).catch(() => ({})) : {}
  if (own !== scan) return
  if (!about || !['', about.type].includes(type)) return proceed()
  own.isExact = true
  own.keys.set(about.id, about)
  if (opens) reveal(about, { replace: true })
  drawList()
}

/** Drops the list. The next `draw` searches again. */
function clear() {
  scan = null
  show($('list').tBodies[0])
  prefixes.draw(null)
  $('more').hidden = $('purge').hidden = true
}

/** Searches for what the form holds, with these other changes of the address. */
function submit(changes) {
  clear()
  go({ pattern: $('pattern').value, type: $('type').value, ...changes })
}

async function deleteMatching() {
  const [{ node, history }] = scan.keys.values()
  const query = { ...scan.query, near: node, history }
  const context = [query.type ? h('p', {}, `Type: ${typeName(query.type)}`) : null, target(query.db)]
  if (!await purge(query, { noun: 'key', context })) return
  clear()
  reveal(null)
}

/** Keeps the list in line with what the value panel has read: `about` is null for a deleted key. */
function update(id, database, about) {
  if (scan?.keys.has(id) && String(database) === String(scan.query.db)) {
    if (about) scan.keys.set(id, about)
    else scan.keys.delete(id)
  }
  drawList()
}

/** Opens a key, or with null closes it. */
function reveal(key, options) {
  value.close()
  go(opening(key), options)
}

/** Shows the search and the key that the address names. */
export function enter() {
  const url = address()
  const wanted = JSON.stringify([url.db, url.pattern, url.type, url.show, url.show === 'prefixes' && url.separator])
  if (wanted !== listed) {
    [listed, $('pattern').value, $('type').value] = [wanted, url.pattern, url.type]
    $('escapes').hidden = !/[*?[]/.test(url.pattern) || !/\\[^\p{L}\p{N}]/u.test(url.pattern.replaceAll('\\\\', ''))
    clear()
  }
  if ($('separator').value !== url.separator) $('separator').value = url.separator
  $('separator-label').hidden = $('layout').value !== 'tree' && url.show !== 'prefixes'
  if (!known.state) return
  if (dataset().id !== shown?.id) forget()
  const text = url.key ?? url.hex?.replace(/../g, '\\x$&')
  const id = url.hex ?? hex(toBytes({ text: text ?? '' }))
  if (text === undefined) value.close()
  else if (!value.isOpen(id, url.db)) value.open({ id, key: { text } }, { dataset: dataset().id, database: url.db, onChange: update, onClose: () => reveal(null) })
  drawList()
  draw(known.state)
}

function forget() {
  shown = { ...dataset(), chosen: address().dataset }
  clear()
  value.close()
}

/** Drops what was read from another dataset. If a single server has another primary now, it lists the keys again. */
export function follow() {
  const now = dataset()
  if (now.id === shown?.id) {
    if (now.members || now.primaries.length === 0) return
    if (now.primaries[0] !== shown.primaries[0]) clear()
    shown = { ...now, chosen: address().dataset }
    return
  }
  // While the console still discovers its servers, the address may name a key that it has yet to open.
  const isStarting = !shown || (now.default && shown.default !== false && shown.primaries.length === 0)
  const keepsKey = isStarting || shown.chosen !== address().dataset
  forget()
  go(keepsKey ? {} : opening(null), { replace: true })
}

async function create() {
  const key = await edit.createKey(dataset().id, address().db)
  if (!key) return
  clear()
  reveal(key)
}

function click(event) {
  const { key, toggle, extend, pattern } = event.target.closest('button')?.dataset ?? {}
  if (key !== undefined) reveal(scan.keys.get(key))
  if (toggle !== undefined && !scan.opened.delete(toggle)) scan.opened.add(toggle)
  if (extend !== undefined) scan.extended.set(extend, (scan.extended.get(extend) ?? 0) + 1)
  if (pattern === undefined) return drawList()
  const { opened } = scan
  go({ pattern })
  if (scan) scan.opened = opened
}

/** Lists every database that has keys, and the first empty ones. */
function drawDatabases(state) {
  const [used, selected] = [primaries().flatMap(node => Object.keys(node.databases)), address().db]
  const all = [...new Set([...Array(Math.min(state.databases ?? 16, 256)).keys(), ...used, selected].map(String))].sort((one, other) => one - other)
  show($('db'), all.map(db => h('option', { value: db }, keysIn(db) > 0 ? `${db} (${several(keysIn(db), 'key')})` : db)))
  if ($('db').value !== selected) $('db').value = selected
  $('db-label').hidden = dataset().cluster && selected === '0'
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
  $('largest').addEventListener('click', () => submit({ show: 'largest' }))
  $('by-prefix').addEventListener('click', () => submit({ show: 'prefixes' }))
  $('layout').addEventListener('change', enter)
  $('separator').addEventListener('input', () => go({ separator: $('separator').value }, { replace: true }))
  $('db').addEventListener('change', () => submit({ db: $('db').value, ...opening(null) }))
  $('purge').addEventListener('click', deleteMatching)
  $('list').addEventListener('click', click)
  $('search').addEventListener('submit', event => { event.preventDefault(); isSubmitted = true; submit({ show: '' }) })
  $('value').addEventListener('keydown', event => { if (event.key === 'Escape' && !event.target.value) reveal(null) })
  $('more').addEventListener('click', proceed)
  prefixes.begin()
  value.close()
}
