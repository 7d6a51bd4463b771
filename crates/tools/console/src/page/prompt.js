// The Prompt view: runs one command at a time, and asks before a destructive one.

import { address, go, opening } from './address.js'
import { known, request } from './api.js'
import { dataset, selectable } from './dataset.js'
import { dialog } from './dialog.js'
import { $, h, nodeOptions, show } from './draw.js'

const past = []
let at = 0

function hint() {
  const typed = `${$('command').value.trim().toUpperCase().replace(/\s+/g, ' ')} `
  const command = known.about?.commands.find(one => typed.startsWith(`${one.name} `))
  const general = `${known.about?.write ? '' : 'The console is read-only. '}A command runs on the node that owns its keys, unless you select one.`
  show($('hint'),
    command ? h('p', { class: 'code' }, h('b', {}, command.name), ' ', command.syntax) : null,
    h('p', { class: 'faint' }, command ? `${command.summary}.${command.may ? '' : ` The console is read-only. ${known.about.remedy} to run it.`}` : general))
}

/** Resolves to the reply, or to null if the user cancels. */
async function send(line, db) {
  const { id, cluster } = dataset()
  const reply = await request('run', { dataset: id, node: address().node, db, confirm: 'ask' }, line)
  if (!reply.confirm) return reply
  const { command, effect, summary, reach } = reply.confirm
  const isConfirmed = await dialog({
    title: `Run ${command}?`, action: 'Run', destructive: true,
    content: [
      h('pre', { tabindex: 0 }, line), h('p', {}, summary ? `${summary}. ` : null, `${command} ${effect}.`), h('p', { class: 'reach' }, reach.join(' ')),
      h('p', { class: 'faint' }, `It is sent to ${reply.node}${cluster && db === '0' ? '' : `, database ${db}`}.`)
    ]
  })
  // The node is fixed now: the command must run where the dialog said.
  return isConfirmed ? request('run', { dataset: id, node: reply.node, near: reply.node, history: reply.history, db }, line) : null
}

async function run(event) {
  event.preventDefault()
  const line = $('command').value
  if (line.trim() === '') return
  past.push(line)
  at = past.length
  $('command').value = ''
  hint()
  const result = h('div', {}, h('p', { class: 'faint' }, '…'))
  $('log').append(h('article', {}, h('p', { class: 'asked' }, line), result))
  while ($('log').childElementCount > 200) $('log').firstElementChild.remove()
  try {
    const db = $('run-db').value || address().db
    const reply = await send(line, db)
    show(result, reply === null ? h('p', { class: 'faint' }, 'Cancelled.') : [
      h('pre', { class: reply.error ? 'warning' : null }, reply.text || '""'),
      h('p', { class: 'faint' }, `${reply.node}${db === '0' ? '' : `, database ${db}`}${reply.shards ? `, one of ${reply.shards} shards` : ''}${reply.cut ? ', reply truncated' : ''}`)
    ])
  } catch (error) {
    show(result, h('p', { class: 'warning' }, error.message))
  }
  $('log').scrollTop = $('log').scrollHeight
}

export function draw(state) {
  const [nodes, { node }] = [selectable(state), address()]
  const isListed = node === '' || nodes.some(one => one.place === node)
  nodeOptions($('run-node'), isListed ? nodes : [...nodes, { place: node, role: 'not in this dataset' }], 'automatic')
  if ($('run-node').value !== node) $('run-node').value = node
}

export function enter(isNew) {
  if ($('run-db').value !== address().db) $('run-db').value = address().db
  if (isNew) $('command').focus()
}

export function begin() {
  $('run-db').addEventListener('input', () => { if ($('run-db').value) go({ db: String($('run-db').valueAsNumber), ...opening(null) }) })
  $('run-node').addEventListener('change', () => go({ node: $('run-node').value }))
  show($('commands'), (known.about?.commands ?? []).filter(one => one.may).map(one => h('option', { value: one.name }, one.summary)))
  $('line').addEventListener('submit', run)
  $('command').addEventListener('input', hint)
  $('command').addEventListener('keydown', event => {
    if (event.key !== 'ArrowUp' && event.key !== 'ArrowDown') return
    // The list of suggestions uses the same keys while something is typed.
    if ($('command').value !== '' && $('command').value !== past[at]) return
    event.preventDefault()
    at = Math.min(Math.max(at + (event.key === 'ArrowUp' ? -1 : 1), 0), past.length)
    $('command').value = past[at] ?? ''
    hint()
  })
  hint()
}
