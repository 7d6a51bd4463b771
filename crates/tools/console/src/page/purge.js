// Deletes the keys or elements that match a pattern, after counting them and asking.

import { request } from './api.js'
import { dialog } from './dialog.js'
import { button, bytes, h, show } from './draw.js'
import { several } from './format.js'

/**
 * `query` selects the matches, `key` is the ID of the key whose elements are meant, and `context` says where they are.
 * Resolves to whether a deletion was started.
 */
export async function purge(query, { key, noun, context }) {
  const progress = h('div', { role: 'status' }, 'Counting…')
  let [deleted, isStopped, scope] = [null, false, '']
  const stop = button('Stop', () => { isStopped = true }, 'small')
  stop.hidden = true

  /** Scans to the end, unless the user stops it. */
  async function scan(confirm, onPage) {
    for (let after = ''; after !== null && !isStopped && progress.isConnected;) {
      const page = await request('delete', { ...query, confirm, scope, after }, new URLSearchParams(key === undefined ? {} : { key }))
      if (confirm || !page.failure) onPage(page)
      if (page.failure) throw new Error(page.failure)
      after = page.after
      scope = page.scope
    }
  }

  async function prepare() {
    let [found, examples] = [0, []]
    await scan('', page => {
      found += page.count
      examples = [...examples, ...page.examples].slice(0, 5)
      show(progress,
        h('p', {}, page.after === null ? h('b', {}, several(found, noun)) : `Counting… So far ${several(found, noun)}`,
          found === 1 ? ' matches ' : ' match ', h('span', { class: 'code' }, page.pattern)),
        found > 0 ? h('pre', { tabindex: 0 }, examples.map(name => [bytes(name), '\n']), found > examples.length ? '…' : null) : null)
    })
    return found > 0
  }

  async function run() {
    deleted ??= 0
    stop.hidden = false
    await scan('yes', page => {
      deleted += page.count
      show(progress, `Deleted ${several(deleted, noun)} so far.`)
    }).catch(error => { throw new Error(`The deletion is incomplete: ${error.message}`) }).finally(() => { stop.hidden = true })
  }

  const warning = h('p', {}, 'This cannot be undone. It also deletes matches that are added meanwhile.')
  const isDone = await dialog({ title: `Delete matching ${noun}s?`, action: 'Delete', destructive: true, content: [progress, context, warning, stop], prepare, run })
  if (isDone) await dialog({ title: `${isStopped ? 'Stopped after deleting' : 'Deleted'} ${several(deleted, noun)}` })
  return deleted !== null
}
