// The viewer of one string, element or document: in full, decoded or indented, with copy and download.

import { request } from './api.js'
import { button, h, show } from './draw.js'
import { size } from './format.js'

/** The characters shown at first. A browser needs seconds to lay out megabytes. */
const FIRST = 65_536

/** The most characters that indenting may produce. Deep nesting makes a text forty times as long. */
const INDENTED = 16 << 20

/** Indents JSON without parsing its numbers, which would round large IDs. Other text is returned as it is. */
export function indented(text) {
  if (!/^\s*[[{]/.test(text)) return text
  let [result, depth] = ['', 0]
  const line = change => `\n${'  '.repeat(Math.min(depth += change, 20))}`
  try {
    // Some engines throw on a string with millions of escapes. An unclosed string extends to the end, which keeps the time linear.
    for (const [token] of text.matchAll(/"[^"\\]*(?:\\[^][^"\\]*)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/g)) {
      if (token === '{' || token === '[') result += token + line(1)
      else if (token === '}' || token === ']') result += line(-1) + token
      else result += token === ',' ? `,${line(0)}` : token === ':' ? ': ' : token
      if (result.length > INDENTED) return text
    }
    JSON.parse(text)
    return result
  } catch {
    return text
  }
}

/** A page that another host serves without TLS has no `navigator.clipboard`. */
async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text)
  addEventListener('copy', event => { event.clipboardData.setData('text/plain', text); event.preventDefault() }, { once: true })
  if (!document.execCommand('copy')) throw new Error('The browser refused to copy. Use Download.')
}

/** `source` has the parameters by which the backend finds the value, and `name` is that of the downloaded file. */
export function viewer(source, name) {
  const [element, note] = [h('div', { class: 'viewer' }), h('span', { class: 'faint', role: 'status' })]
  let reply, text, shown, formats
  const attempt = async (progress, action) => {
    show(note, progress)
    element.inert = true
    show(note, await action().catch(error => h('span', { class: 'warning' }, error.message)))
    element.inert = false
  }
  const command = (label, progress, action) => button(label, async () => {
    await attempt(progress, action)
    element.querySelector(`[data-id="${label}"]`)?.focus({ preventScroll: true })
  }, 'small', label)

  async function load(isRaw) {
    reply = await request('value', { ...source, format: isRaw ? 'raw' : '' })
    const stored = reply.text.text
    const mayBeJson = !isRaw && !reply.text.escaped && ['gzip', 'zlib', undefined].includes(reply.formats.at(-1))
    text = mayBeJson ? indented(stored) : stored
    formats = isRaw ? null : [...reply.formats, ...(text === stored ? [] : ['JSON'])]
    shown = FIRST
    draw()
  }

  async function more() {
    if (shown >= text.length) {
      reply = await request('value', { ...source, from: reply.next })
      text += reply.text.text
    }
    shown = Math.min(2 * shown, text.length)
    draw()
  }

  async function download() {
    const href = URL.createObjectURL(await request('download', source))
    h('a', { href, download: name }).click()
    URL.revokeObjectURL(href)
  }

  function draw() {
    element.replaceChildren(h('div', {},
      h('p', { class: 'choice' },
        [size(reply.size), ...formats ?? [], ...(reply.text.escaped ? ['binary'] : [])].map(tag => h('span', { class: 'tag' }, tag)),
        formats?.length === 0 ? null : command(formats ? 'As stored' : 'Decoded', 'Loading…', () => load(formats !== null)),
        reply.next === null ? command('Copy', '', () => copy(text).then(() => 'Copied.')) : null,
        command('Download', 'Downloading…', download), note),
      reply.limit ? h('p', { class: 'warning' }, reply.limit) : null,
      h('pre', { tabindex: 0 }, text.slice(0, shown)),
      shown < text.length || reply.next !== null ? h('p', {}, command('Show more', 'Loading…', more)) : null))
  }

  element.append(note)
  attempt('Loading…', () => load(false))
  return element
}
