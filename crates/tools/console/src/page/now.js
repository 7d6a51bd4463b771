// The Load view: charts, commands, hot keys, slow log and clients.

import { go, opening } from './address.js'
import { known, refresh, request } from './api.js'
import * as charts from './charts.js'
import * as commands from './commands.js'
import { choosing, dataset } from './dataset.js'
import { $, bytes, h, nodeOptions, short, show, table } from './draw.js'
import { clock, count, duration, micros, percent, rate, several, size } from './format.js'
import { health } from './health.js'

const chosen = () => $('now-node').value

function slowLog(list) {
  return table([['Time'], ['Duration', 'number'], ['Command', 'code'], ['Client']],
    list.map(one => [clock(one.at * 1000), micros(one.micros), one.words, [one.name || one.client, chosen() ? '' : h('span', { class: 'faint' }, ` on ${short(one.node)}`)]]),
    'Empty. slowlog-log-slower-than sets the threshold.')
}

function clients({ count: all, list }) {
  return [
    table([['Client'], ['Last command'], ['Idle', 'number'], ['Memory', 'number'], ['Output buffer', 'number']],
      list.map(one => [
        [one.name || one.address, ' ', h('span', { class: 'faint' }, [one.name ? one.address : '', one.library, one.user === 'default' ? '' : one.user].filter(Boolean).join(' '))],
        [one.command === 'NULL' ? '–' : one.command, ' ', one.kind ? h('span', { class: 'tag' }, one.kind) : null],
        duration(one.idle), size(one.memory), one.unread > 0 ? size(one.unread) : '–'
      ]), 'None.'),
    all > list.length ? h('p', { class: 'faint' }, `The ${list.length} of ${several(all, 'client')} that use the most memory`) : null
  ]
}

/** The cells for the name and the database. The name opens the key only if one database has it. */
function hotKey(key) {
  const opener = (db, label, kind) => h('button', { type: 'button', class: kind, 'data-key': JSON.stringify(key), 'data-db': db }, label)
  if (key.databases.length === 1) return [opener(key.databases[0], bytes(key.key), 'key'), key.databases[0]]
  const choices = key.databases.map(db => [' ', opener(db, `Open in ${db}`, 'small')])
  return [bytes(key.key), choices.length > 0 ? ['unknown', choices] : 'none has this key']
}

async function hotKeys() {
  $('count').disabled = true
  show($('busiest-about'), 'Sampling…')
  try {
    const reply = await request('busiest', chosen() ? { node: chosen() } : { dataset: dataset().id }, '')
    const about = reply.seconds ? `Ranked by CPU time over ${reply.seconds.toFixed(0)} seconds. The server counts by name, over all databases.`
      : `Ranked by LFU counter${reply.all ? '' : `, among about ${several(reply.looked, 'key')}`}.`
    show($('busiest-about'), reply.keys.length > 0 ? about : 'No key was accessed during the sample.')
    const rows = reply.keys.map(key => reply.seconds
      ? [...hotKey(key), percent(key.share), size(key.bytes), short(key.node)]
      : [...hotKey(key), count(key.counter), short(key.node)])
    const head = reply.seconds ? [['Key', 'code'], ['Database'], ['CPU share', 'number'], ['Bytes/s', 'number'], ['Node']] : [['Key', 'code'], ['Database'], ['LFU counter', 'number'], ['Node']]
    show($('busiest'), table(head, rows, ''))
  } catch (error) {
    show($('busiest-about'), error.message)
  }
  $('count').disabled = false
}

export async function draw(state) {
  nodeOptions($('now-node'), state.nodes.filter(node => node.role !== 'sentinel' && node.role !== 'proxy'), 'all')
  const place = chosen()
  const node = state.nodes.find(one => one.place === place)
  const hasReplicas = state.nodes.some(one => one.role === 'replica')
  show($('now-about'), node ? [node.version ?? '', node.state === 'up' ? `, ${node.role}, uptime ${duration(node.uptime)}` : ', unreachable']
    : hasReplicas ? 'Totals of all nodes. Commands/s counts primaries only, and replication lag is the maximum.' : '')
  show($('reasons'), health(state, 3, place))
  const load = await request('now', { node: place })
  if (place !== chosen()) return
  charts.draw(load.series, state.events)
  show($('errors'), 'Errors/s by code: ', load.errors.map(one => `${one.code} ${rate(one.rate)}`).join(', ') || 'none')
  commands.draw(load.commands)
  show($('slow'), slowLog(load.slow))
  show($('clients'), clients(load.clients))
}

export function begin() {
  commands.begin()
  $('now-node').addEventListener('change', refresh)
  $('count').addEventListener('click', hotKeys)
  $('busiest').addEventListener('click', event => {
    const button = event.target.closest('button')
    if (!button) return
    const key = JSON.parse(button.dataset.key)
    const owner = dataset().nodes.includes(key.node) ? null : known.state.datasets.find(one => one.nodes.includes(key.node))
    go({ view: 'keys', db: button.dataset.db, ...opening(key), ...(owner && choosing(owner.id)) })
  })
}
