// Who is there, who follows whom, where the slots are, and what has changed.

import { $, clock, count, curve, findings, h, lasting, percent, short, show, size } from './draw.js'
import { ask, known, refresh, sure, told } from './main.js'
import * as plans from './plans.js'

const SLOTS = 16384
const COLOURS = 8

/** The colour of each server's slots: a replica that takes over keeps the one of its primary. */
const colours = new Map()
const followed = new Map()

export function colour(place) {
  if (!colours.has(place)) {
    const used = new Set(colours.values())
    const free = [...Array(COLOURS).keys()].find(one => !used.has(one)) ?? colours.size % COLOURS
    colours.set(place, colours.get(followed.get(place)) ?? free)
  }
  return colours.get(place)
}

function learn(nodes) {
  const primaries = nodes.filter(node => node.role === 'primary')
  primaries.forEach(node => colour(node.place))
  for (const node of nodes) {
    if (node.role === 'replica') {
      followed.set(node.place, node.of)
      colours.delete(node.place)
    }
  }
}

/** A server by its address, with the port in bold, which is what differs; by the port alone where all are on one host. */
function place(address) {
  const text = short(address)
  const at = text.lastIndexOf(':')
  return h('span', { class: 'place', title: address }, text.slice(0, at + 1), h('b', {}, text.slice(at + 1)))
}

/** All slots in a row, with the colour of whom they belong to; `moving` ones have a mark. */
export function bar(stretches, moving, label, room = $('slots').clientWidth) {
  const width = Math.max(room, 200)
  const scale = width / SLOTS
  const silent = new Set(known.state.nodes.filter(node => node.state === 'down').map(node => node.place))
  const bands = stretches.map(([first, last, owner]) => {
    const length = (last - first + 1) * scale
    const isLost = owner === null || silent.has(owner)
    const name = owner === null ? 'nobody' : owner.slice(owner.lastIndexOf(':') + 1)
    const text = silent.has(owner) && length > 120 ? `✕ ${name} is silent` : name
    const band = h('g', { class: isLost ? 'lost' : null },
      h('title', {}, `slots ${first} to ${last}: ${owner ?? 'nobody'}`),
      h('rect', { class: isLost ? 'nobody' : `c${colour(owner)}`, x: (first * scale).toFixed(2), y: 0, width: Math.max(length, 0.5).toFixed(2), height: 26 }),
      length > 40 ? h('text', { x: ((first + last) / 2 * scale).toFixed(1), y: 18, 'text-anchor': 'middle' }, text) : null)
    return band
  })
  const marks = moving.map(move => h('path', { class: 'mark', d: `M${(move.slot * scale).toFixed(1)} 28l-5 8h10z` }))
  return h('svg', { class: 'slots', width, height: moving.length > 0 ? 38 : 27, role: 'img', 'aria-label': label }, bands, marks)
}

function slots(state) {
  if (!state.cluster) return null
  const moving = state.moving.length > 0
    ? [`${state.moving.length >= 64 ? '64 or more' : state.moving.length} on the way: `, [...new Set(state.moving.map(move => `${short(move.from)} → ${short(move.to) || 'somebody'}`))].join(', ')]
    : 'none on the way'
  return h('section', { 'aria-labelledby': 'slots-title' },
    h('h2', { id: 'slots-title' }, 'Slots ', h('small', {}, moving)),
    bar(state.slots, state.moving, `${state.slots.length} stretches of slots; the servers below tell how many each has`))
}

function facts(node) {
  if (node.state === 'down') return h('p', { class: 'facts' }, `since ${clock(node.since)}: ${node.why}`)
  if (node.state === 'new') return h('p', { class: 'facts' }, 'is asked for the first time')
  if (node.role === 'sentinel') return h('p', { class: 'facts' }, `watches ${short(node.groups.join(', ')) || 'nobody'}`)
  const memory = node.maxmemory > 0 ? `${size(node.memory)} of ${size(node.maxmemory)}` : size(node.memory)
  return h('dl', { class: 'facts' },
    [['ops/s', count(node.ops)], ['memory', memory], ['keys', count(node.keys)], ['clients', count(node.clients)]]
      .map(([name, value]) => h('div', {}, h('dt', {}, name), h('dd', {}, value))))
}

function link(node) {
  if (node.role !== 'replica' || node.state !== 'up') return null
  if (!node.link) return h('span', { class: 'tag warning' }, 'no link')
  if (node.behind === null) return h('span', { class: 'tag' }, 'linked')
  // It says once a second how far it is, so a little is always missing.
  const isInStep = node.lag <= 1 && node.behind < 100_000
  return h('span', { class: node.lag > 5 ? 'tag warning' : 'tag' }, isInStep ? 'in step' : `${size(node.behind)} behind`)
}

/** The button that changes who is primary, where somebody could do that and tell the clients: nodes of a cluster, and Sentinels. */
function promotion(node, state) {
  if (!known.about?.write || node.state !== 'up') return null
  const button = (text, question) => h('button', { type: 'button', class: 'small', 'aria-label': `${text}: ${short(node.place)}`, 'data-promote': node.place, 'data-question': question }, text)
  if (state.cluster) {
    // Without its primary's help a replica is elected by the cluster, or not at all.
    return node.role === 'replica' && node.link && state.nodes.some(one => one.place === node.of && one.state === 'up')
      ? button('Make primary', `${node.place} takes over from ${node.of}, which becomes its replica. Nothing is lost; clients wait for a moment.`)
      : null
  }
  const isWatched = state.nodes.some(one => one.role === 'sentinel' && one.state === 'up')
  const hasHeir = state.nodes.some(one => one.of === node.place && one.link)
  return isWatched && hasHeir
    ? button('Hand over', `A Sentinel makes a replica of ${node.place} the primary. Clients wait for a moment.`)
    : null
}

async function promote({ promote: node, question }) {
  if (!await sure(question)) return
  await told($('trouble-shards'), () => ask('promote', { node }, ''))
  refresh()
}

function server(node, state) {
  const word = { up: node.role, down: node.role === 'server' ? 'silent' : `was ${node.role}, is silent`, new: 'asking' }[node.state]
  const top = Math.max(...node.spark.filter(value => value !== null), 1)
  return h('li', { class: `server ${node.role} ${node.state}`, 'data-id': node.place },
    h('p', { class: 'name' },
      h('span', { class: `dot ${node.state === 'down' ? 'bad' : 'good'}`, 'aria-hidden': 'true' }, node.state === 'down' ? '✕' : '✓'), ' ',
      place(node.place), ' ', h('span', { class: 'role' }, word), ' ', link(node),
      node.busy ? h('span', { class: 'tag' }, node.busy) : null, promotion(node, state)),
    facts(node),
    node.state === 'up' && node.role !== 'sentinel'
      ? h('svg', { class: 'spark', width: 56, height: 32, 'aria-hidden': 'true' }, curve(node.spark, 56, 32, top))
      : null,
    node.refused.length > 0 ? h('p', { class: 'refused' }, 'This user may not ask everything. ', node.refused.join('; '), '.') : null)
}

function shards(state) {
  const byPlace = new Map(state.nodes.map(node => [node.place, node]))
  const groups = new Map()
  for (const node of state.nodes) {
    if (node.role === 'sentinel') continue
    // Replicas of replicas belong to whom those follow.
    let head = node
    for (let steps = 0; head.role === 'replica' && byPlace.has(head.of) && steps < 5; steps += 1) head = byPlace.get(head.of)
    const name = head.role === 'replica' ? head.of : head.place
    groups.set(name, [...(groups.get(name) ?? []), node])
  }
  const rank = node => (node.role === 'replica' ? 1 : 0)
  const isEmpty = ([head, nodes]) => state.cluster && nodes.length === 1 && nodes[0].slots === 0
  // A shard keeps its colour through a failover, and by it its place on the page.
  const seat = ([head]) => colours.get(head) ?? COLOURS
  const ordered = [...groups].sort((one, other) => isEmpty(one) - isEmpty(other) || seat(one) - seat(other))
  const cards = ordered.map(([name, nodes]) => {
    const head = byPlace.get(name)
    const has = head?.slots ?? 0
    const title = !state.cluster ? (nodes.length > 1 ? 'A primary and who follows it' : 'A server') : has > 0 ? `${has} slots, ${percent(has / SLOTS)}` : 'No slots'
    return h('section', { class: 'shard', 'data-id': name, 'aria-label': `${title}: ${name}` },
      h('h3', {}, has > 0 ? h('svg', { width: 12, height: 12, 'aria-hidden': 'true' }, h('rect', { class: `c${colour(name)}`, width: 12, height: 12, rx: 2 })) : null, ' ', title),
      h('ul', {}, nodes.sort((one, other) => rank(one) - rank(other) || one.place.localeCompare(other.place)).map(one => server(one, state))))
  })
  const sentinels = state.nodes.filter(node => node.role === 'sentinel')
  if (sentinels.length > 0) {
    cards.push(h('section', { class: 'shard', 'data-id': 'sentinels', 'aria-label': 'Sentinels' }, h('h3', {}, 'Sentinels'), h('ul', {}, sentinels.map(one => server(one, state)))))
  }
  return cards
}

/** What each of the others knew of a primary that has failed: a row for each, from its last answer to the new primary. */
function witnesses(one) {
  if (one.witnesses.length === 0) return null
  const length = Math.max(one.until - one.at, 1)
  const after = time => `${((time - one.at) / 1000).toFixed(1)} s`
  const part = time => (Math.min(Math.max(time - one.at, 0), length) / length * 100).toFixed(2)
  const row = who => {
    const failed = who.failed ?? one.until
    const suspected = Math.min(who.suspected ?? one.until, failed)
    const said = [who.suspected !== null && who.suspected < failed ? `suspected it after ${after(suspected)}` : null,
      who.failed !== null ? `knew after ${after(failed)} that a majority held it for dead` : null].filter(Boolean).join(', ') || 'had not noticed when it was last asked'
    const band = (kind, from, to, y, height) => to > from ? h('rect', { class: kind, x: part(from), width: part(to) - part(from), y, height }) : null
    return h('li', { title: `${who.node} ${said}` }, h('b', {}, short(who.node)), h('span', { class: 'hidden' }, ` ${said}`),
      h('svg', { viewBox: '0 0 100 12', preserveAspectRatio: 'none', 'aria-hidden': 'true' },
        band('well', one.at, suspected, 5, 2), band('suspected', suspected, failed, 3, 6), band('failed', failed, one.until, 0, 12)))
  }
  const order = who => who.suspected ?? who.failed ?? Infinity
  const key = (kind, text) => h('span', {}, h('i', { class: kind }), text)
  return h('div', { class: 'witnesses' },
    h('p', { class: 'faint' }, 'What the others knew:'),
    h('p', { class: 'faint', 'aria-hidden': 'true' }, key('well', 'nothing'), key('suspected', 'suspected it'), key('failed', 'held it for dead')),
    h('ul', {}, [...one.witnesses].sort((a, b) => order(a) - order(b)).slice(0, 12).map(row)),
    h('p', { class: 'scale', 'aria-hidden': 'true' }, h('span', {}, 'last answer'), h('span', {}, `new primary, ${after(one.until)}`)))
}

function event(one) {
  const words = { bad: 'bad', warning: 'warning', note: '', good: 'good' }
  const marks = { bad: '✕', warning: '!', note: '·', good: '✓' }
  const took = one.until - one.at
  return h('li', { 'data-id': one.id },
    h('time', {}, clock(one.until)),
    h('div', {},
      h('p', { class: 'title' }, h('span', { class: `dot ${one.weight}`, 'aria-hidden': 'true' }, marks[one.weight]), ' ',
        words[one.weight] ? h('span', { class: 'hidden' }, `${words[one.weight]}: `) : null, short(one.title),
        took >= 1000 && one.steps.length === 0 ? h('span', { class: 'faint' }, `, for ${lasting(took / 1000)}`) : null),
      h('p', { class: 'change' }, one.before ? [h('span', { class: 'faint' }, short(one.before)), ' → '] : null, short(one.after)),
      one.steps.length > 0 && one.witnesses.length === 0 ? h('ol', { class: 'steps' }, one.steps.map(step => h('li', {}, h('b', {}, `+${((step.at - one.at) / 1000).toFixed(1)} s`), ' ', short(step.text)))) : null,
      witnesses(one)))
}

export function draw(state) {
  learn(state.nodes)
  show($('findings'), state.findings.length > 0 ? findings(state.findings.slice(0, 8)) : h('p', { class: 'calm' }, 'Nothing unusual.'),
    state.findings.length > 8 ? h('p', { class: 'faint' }, `and ${state.findings.length - 8} more`) : null,
    state.full ? h('p', { class: 'faint' }, 'There are more servers than the console follows.') : null)
  show($('slots'), slots(state))
  plans.draw(state)
  show($('shards'), shards(state))
  // Who hears the page is told of the latest event that matters.
  show($('news'), short(state.events.find(one => one.weight !== 'note')?.title ?? ''))
  show($('timeline'), state.events.length > 0 ? state.events.map(event) : h('li', { class: 'faint' }, 'Nothing yet, since the console was started.'))
}

export function begin() {
  $('shards').addEventListener('click', event => {
    const button = event.target.closest('button[data-promote]')
    if (button) promote(button.dataset)
  })
}
