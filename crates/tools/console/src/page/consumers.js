// The consumer groups of a stream, and the dialog with a group's consumers and pending entries.

import { request } from './api.js'
import { dialog } from './dialog.js'
import { button, bytes, h, show, table, wide } from './draw.js'
import { count, duration } from './format.js'

function open(source, group, openEntry) {
  const [content, entries] = [h('div', { class: 'consumers' }, 'Loading…'), []]
  async function load(after) {
    const reply = await request('consumers', { ...source, group: group.id, after }).catch(error => show(content, h('p', { class: 'warning', role: 'alert' }, error.message)))
    if (!reply) return
    entries.push(...reply.pending)
    content.replaceChildren(
      h('h3', {}, 'Consumers', reply.count > reply.consumers.length ? ` (the ${reply.consumers.length} of ${count(reply.count)} with most pending entries)` : null),
      wide('Consumers', table([['Consumer', 'code'], ['Pending', 'number'], ['Idle', 'number']],
        reply.consumers.map(one => [bytes(one.name), count(one.pending), duration(one.idle / 1000)]), 'None.')),
      h('h3', {}, 'Pending entries, oldest first'),
      wide('Pending entries', table([['ID', 'place'], ['Consumer', 'code'], ['Idle', 'number'], ['Deliveries', 'number']],
        entries.map(one => [button(one.id, () => openEntry(one.id), 'key'), bytes(one.consumer), duration(one.idle / 1000), count(one.deliveries)]), 'None.')),
      reply.after ? button('Load more', event => { event.target.disabled = true; load(reply.after) }) : '')
    if (after) content.lastElementChild.focus({ preventScroll: true })
  }
  load('')
  dialog({ title: ['Group ', bytes(group.name)], content })
}

/** `source` has the parameters by which the backend finds the stream. `openEntry` shows the entry with an ID. */
export function groups(source, list, openEntry) {
  const rows = list.map(group => [button(bytes(group.name), () => open(source, group, openEntry), 'key'), count(group.consumers), count(group.pending), count(group.lag), group.delivered])
  return [
    h('h3', {}, 'Consumer groups ', list.length > 0 ? h('small', {}, 'Select one for its consumers and pending entries.') : null),
    wide('Consumer groups', table([['Group', 'code'], ['Consumers', 'number'], ['Pending', 'number'], ['Lag', 'number'], ['Last delivered ID', 'number']], rows, 'None.')),
    h('h3', {}, 'Entries, newest first')
  ]
}
