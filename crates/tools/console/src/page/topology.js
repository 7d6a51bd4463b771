// The Topology view: findings, sites, slots, and a card for each shard.

import { known, refresh, request } from './api.js'
import { dialog } from './dialog.js'
import { $, facts, h, short, show, status } from './draw.js'
import { clock, count, percent, several, size } from './format.js'
import { health } from './health.js'
import * as plans from './plans.js'
import { sites } from './sites.js'
import { SLOTS, bar, swatch } from './slots.js'
import * as timeline from './timeline.js'

/** An address with its port in bold; only the port if all nodes are on one host. */
function address(place) {
  const text = short(place)
  const at = text.lastIndexOf(':')
  return h('span', { class: 'place', title: place }, text.slice(0, at + 1), h('b', {}, text.slice(at + 1)))
}

function slots(state) {
  if (!state.cluster) return null
  const routes = new Set([...state.moving, ...state.migrations].map(move => `${short(move.from)} → ${short(move.to) || 'unknown node'}`))
  const assigned = state.slots.reduce((sum, [first, last, owner]) => sum + (owner === null ? 0 : last - first + 1), 0)
  const migrating = routes.size > 0 ? `; migrating ${[...routes].join(', ')}` : state.plan?.phase === 'running' ? '; migrating' : ''
  return h('section', { 'aria-labelledby': 'slots-title' },
    h('h2', { id: 'slots-title' }, 'Slots ', h('small', {}, `${count(assigned)} of ${count(SLOTS)} assigned${migrating}`)),
    bar(state.slots, state.moving, `${several(state.slots.length, 'slot range')}; the cards below give the count for each shard`, $('slots').clientWidth))
}

function figures(node) {
  if (node.state === 'down') return h('p', { class: 'facts' }, `since ${clock(node.since)}: ${node.why}`)
  if (node.state === 'new') return null
  if (node.role === 'sentinel') return h('p', { class: 'facts' }, `monitors ${short(node.groups.join(', ')) || 'no primary'}`)
  if (node.role === 'proxy') return facts([['clients', count(node.clients)]])
  const memory = node.maxmemory > 0 ? `${size(node.memory)} of ${size(node.maxmemory)}` : size(node.memory)
  return facts([['ops/s', count(node.ops)], ['memory', memory], ['keys', count(node.keys)], ['clients', count(node.clients)]])
}

function compression(node) {
  return node.state === 'up' && node.saved > 0 ? h('p', { class: 'facts' }, `compression saves ${size(node.saved)}`) : null
}

/** The in-sync set of a primary with `durability replicated`. */
function roster(node) {
  if (node.role !== 'primary' || node.state !== 'up' || !node.durability) return null
  const { copies, witnesses, witnessesUp } = node.durability
  return h('p', { class: 'facts' }, `${several(copies, 'in-sync copy', 'in-sync copies')}, ${witnessesUp} of ${witnesses} witnesses up`)
}

/** A line for each search index, up to five; those that are being built come first. */
function indexes(node) {
  if (node.state !== 'up') return []
  const lines = [...node.indexes].sort((a, b) => a.progress - b.progress).map(({ name, documents, memory, failures, progress }) =>
    `index ${short(name)}: ${several(documents, 'document', 'documents')}, ${size(memory)}`
      + (progress < 1 ? `, ${Math.floor(progress * 100)}% built` : '')
      + (failures > 0 ? `, ${several(failures, 'indexing failure', 'indexing failures')}` : ''))
  const shown = lines.length > 5 ? [...lines.slice(0, 4), `and ${lines.length - 4} more indexes`] : lines
  return shown.map(line => h('p', { class: 'facts' }, line))
}

/** The state of a replica's link, or of a stalled primary, as `[text, isHealthy]`; null for other nodes. */
function replication(node, state) {
  if (node.state === 'up' && node.durability?.stalled) return ['writes stalled', false]
  if (node.role !== 'replica' || node.state !== 'up') return null
  if (!node.link) return ['link down', false]
  // A replica reports its link as up until repl-timeout if the primary hangs.
  if (state.nodes.some(one => one.place === node.of && one.state === 'down')) return ['primary unreachable', false]
  if (node.durability) return node.durability.member ? ['in sync', true] : ['outside the in-sync set', false]
  if (node.behind === null) return ['link up', true]
  // A replica acknowledges once a second, so a small lag is normal.
  return [node.lag <= 1 && node.behind < 100_000 ? 'up to date' : `lag ${size(node.behind)}`, node.lag <= 5]
}

/** The failover button, where clients would learn of the new primary: in a group, in a cluster or under Sentinel. */
function failoverButton(node, state) {
  if (!known.about?.write || node.state !== 'up') return null
  const button = (text, title) =>
    h('button', { type: 'button', class: 'small', 'aria-label': `${text}: ${short(node.place)}`, 'data-promote': node.place, 'data-title': title }, text)
  if (state.cluster) {
    // A manual failover needs the primary's cooperation.
    return node.role === 'replica' && node.link && state.nodes.some(one => one.place === node.of && one.state === 'up')
      ? button('Promote', `Promote ${node.place} to primary?`)
      : null
  }
  const hasSentinel = node.group || state.nodes.some(one => one.role === 'sentinel' && one.state === 'up')
  return hasSentinel && node.role === 'primary' && state.nodes.some(one => one.of === node.place && one.link)
    ? button('Fail over', `Fail over ${node.place}?`)
    : null
}

/** The paths of a sparkline, with gaps where a value is null. */
function curve(values, width, height, top) {
  const step = width / Math.max(values.length - 1, 1)
  const y = value => (height - 1 - (value / top) * (height - 3)).toFixed(1)
  let line = ''
  let area = ''
  let start = null
  const close = at => { if (start !== null) area += `L${(at * step).toFixed(1)} ${height}L${(start * step).toFixed(1)} ${height}Z` }
  values.forEach((value, at) => {
    if (value === null) { close(at - 1); start = null; return }
    const point = `${(at * step).toFixed(1)} ${y(value)}`
    line += (start === null ? 'M' : 'L') + point
    area += (start === null ? 'M' : 'L') + point
    if (start === null) start = at
  })
  close(values.length - 1)
  return [h('path', { class: 'area', d: area }), h('path', { class: 'line', d: line })]
}

function server(node, state) {
  const lastRole = node.successor ? 'former primary' : node.role
  const role = { up: node.role, down: node.role === 'server' ? 'unreachable' : `${lastRole}, unreachable`, new: 'connecting…' }[node.state]
  const [link, isHealthy] = replication(node, state) ?? [null, true]
  const top = Math.max(...node.spark.filter(value => value !== null), 1)
  return h('li', { class: `server ${node.role} ${node.state}`, 'data-id': node.place },
    h('p', { class: 'name' },
      status({ down: 'bad', new: 'note', up: isHealthy && !node.unready ? 'good' : 'warning' }[node.state]), address(node.place), h('span', { class: 'role' }, role),
      link ? h('span', { class: isHealthy ? 'tag' : 'tag warning' }, link) : null,
      node.busy && node.state === 'up' ? h('span', { class: 'tag' }, node.busy) : null, failoverButton(node, state)),
    figures(node),
    compression(node),
    node.state === 'up' && node.role !== 'sentinel' && node.role !== 'proxy'
      ? h('svg', { class: 'spark', width: 56, height: 32, 'aria-hidden': 'true' }, curve(node.spark, 56, 32, top))
      : null,
    node.unready && isHealthy ? h('p', { class: 'refused' }, `This server ${node.unready}.`) : null,
    roster(node),
    node.groupPort && node.state === 'up' ? h('p', { class: 'facts' }, `group port ${node.groupPort}`) : null,
    ...indexes(node),
    node.refused.length > 0 ? h('p', { class: 'refused' }, `The ACL user may not run ${node.refused.join(', ')}, so some data are missing.`) : null)
}

function ranges(state, place) {
  const all = state.slots.filter(([, , owner]) => owner === place).map(([first, last]) => first === last ? first : `${first}–${last}`)
  return h('small', {}, all.slice(0, 8).join(', '), all.length > 8 ? ` and ${several(all.length - 8, 'more range')}` : null)
}

function shards(state) {
  const byPlace = new Map(state.nodes.map(node => [node.place, node]))
  const groups = new Map()
  for (const node of state.nodes) {
    if (node.role === 'sentinel' || node.role === 'proxy') continue
    // A chained replica belongs to the shard of the primary at the top.
    let head = node
    for (let steps = 0; head.role === 'replica' && byPlace.has(head.of) && steps < 5; steps += 1) head = byPlace.get(head.of)
    // The members of a group stay together while it has no primary.
    const name = node.group ?? head.group ?? (head.role === 'replica' ? head.of : head.place)
    groups.set(name, [...(groups.get(name) ?? []), node])
  }
  const rank = node => (node.successor ? 2 : node.role === 'replica' ? 1 : 0)
  const isEmpty = ([, nodes]) => state.cluster && nodes.length === 1 && nodes[0].slots === 0
  // A shard keeps its colour through a failover, and by it its place on the page.
  const seat = ([head]) => byPlace.get(head)?.colour ?? Number.MAX_SAFE_INTEGER
  const ordered = [...groups].sort((one, other) => isEmpty(one) - isEmpty(other) || seat(one) - seat(other))
  const cards = ordered.map(([name, nodes]) => {
    const head = byPlace.get(name)
    const has = head?.slots ?? 0
    const title = nodes.some(one => one.group === name) ? `Group ${name}`
      : !state.cluster ? (nodes.length > 1 ? 'Replication group' : nodes[0].site ? 'Single server' : 'Standalone server') : has > 0 ? `${several(has, 'slot')}, ${percent(has / SLOTS)}` : 'No slots'
    return h('section', { class: 'shard', 'data-id': name, 'aria-label': `${title}: ${name}` },
      h('h3', {}, has > 0 ? swatch(name) : null, ' ', title),
      has > 0 ? ranges(state, name) : null,
      h('ul', {}, nodes.sort((one, other) => rank(one) - rank(other) || one.place.localeCompare(other.place)).map(one => server(one, state))))
  })
  for (const [role, id, title] of [['sentinel', 'sentinels', 'Sentinels'], ['proxy', 'proxy', 'Proxy']]) {
    const nodes = state.nodes.filter(node => node.role === role)
    if (nodes.length > 0) {
      cards.push(h('section', { class: 'shard', 'data-id': id, 'aria-label': title }, h('h3', {}, title), h('ul', {}, nodes.map(one => server(one, state)))))
    }
  }
  return cards
}

export function draw(state) {
  show($('findings'), health(state, 8))
  show($('sites'), sites(state.sites))
  show($('slots'), slots(state))
  plans.draw(state)
  show($('shards'), shards(state))
  timeline.draw(state.events)
}

export function begin() {
  plans.begin()
  $('shards').addEventListener('click', async event => {
    const { promote: node, title } = event.target.closest('button[data-promote]')?.dataset ?? {}
    if (!node) return
    const { effect } = await request('promote', { node, confirm: 'ask' }, '').catch(error => ({ effect: error.message }))
    await dialog({ title, content: h('p', {}, effect), action: 'Fail over', destructive: true, run: () => request('promote', { node }, '') })
    refresh()
  })
}
