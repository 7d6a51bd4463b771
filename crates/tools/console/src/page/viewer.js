// The viewer of one string, element or document: in full, decoded or indented, with copy and download.

import { request } from './api.js'
import { button, h, show } from './draw.js'
import { hex, size, toBytes } from './format.js'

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

/** JSON with a byte order mark or invisible characters arrives as binary. Returns it with \u escapes, or null for other values. */
function visibleJson(part) {
  try {
    const escape = letter => letter.split('').map(unit => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`).join('')
    const text = new TextDecoder('utf-8', { fatal: true }).decode(Uint8Array.from(toBytes(part))).replace(/[\p{Cf}\x7f-\x9f]/gu, escape)
    return indented(text) === text ? null : text
  } catch {
    return null
  }
}

/** Lines of offset, hex and ASCII for the first `most` bytes. */
function dump(parts, most) {
  let bytes = []
  // An escaped byte takes up to four characters.
  for (const part of parts) if (bytes.length < most) bytes = bytes.concat(toBytes({ ...part, text: part.text.slice(0, 4 * most) }))
  return Array.from({ length: Math.ceil(Math.min(bytes.length, most) / 16) }, (_, line) => {
    const row = bytes.slice(16 * line, 16 * line + 16)
    const letters = String.fromCharCode(...row.map(byte => byte > 31 && byte < 127 ? byte : 46))
    return `${(16 * line).toString(16).padStart(8, '0')}  ${row.map(byte => hex([byte])).join(' ').padEnd(47)}  ${letters}`
  }).join('\n')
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
  let reply, parts, text, shown, formats, isHex
  const attempt = async (progress, action) => {
    show(note, progress)
    element.inert = true
    show(note, await action().catch(error => h('span', { class: 'warning' }, error.message)))
    element.inert = false
  }
  const command = (label, progress, action, id = label) => button(label, async () => {
    await attempt(progress, action)
    element.querySelector(`[data-id="${id}"]`)?.focus({ preventScroll: true })
  }, 'small', id)

  async function readNext() {
    const next = await request('value', { ...source, from: reply.next, format: reply.digest ? '' : 'raw' })
    if (reply.digest && next.digest !== reply.digest) throw new Error('The value has changed. Refresh the key.')
    reply = { ...reply, next: next.next }
    parts.push(next.text)
    text += next.text.text
  }

  async function readAll() {
    while (reply.next !== null) await readNext()
  }

  async function load(isRaw) {
    reply = await request('value', { ...source, format: isRaw ? 'raw' : '' })
    parts = [reply.text]
    const visible = !isRaw && reply.text.escaped && reply.next === null ? visibleJson(reply.text) : null
    const isPrinted = /pickle|PHP|MessagePack/.test(reply.formats.at(-1)) && !reply.formats.includes('Celery')
    text = visible ?? reply.text.text
    const mayBeJson = !isRaw && !isPrinted && (visible !== null || !reply.text.escaped) && /^\s*[[{]/.test(text)
    if (mayBeJson && reply.digest && !reply.limit) await readAll()
    const before = text
    if (mayBeJson && reply.next === null) text = indented(text)
    formats = isRaw ? null : [...reply.formats, ...(text === before ? [] : ['JSON'])]
    shown = FIRST
    draw()
  }

  async function more() {
    shown += FIRST + (isHex ? 0 : Math.min(shown, 1 << 20))
    while (text.length <= shown && reply.next !== null) await readNext()
    draw()
  }

  async function copyAll() {
    await readAll()
    await copy(text)
    return 'Copied.'
  }

  async function download() {
    const href = URL.createObjectURL(await request('download', source))
    // A key's name must not choose the program that opens the file.
    h('a', { href, download: `${name}.bin` }).click()
    URL.revokeObjectURL(href)
  }

  function draw() {
    // The hex view has a line for every 64 characters of the text. One more byte shows whether it is cut.
    const lines = isHex ? dump(parts, 16 * Math.ceil(shown / 64) + 1).split('\n') : []
    const isCut = isHex ? lines.length > Math.ceil(shown / 64) : shown < text.length
    element.replaceChildren(h('div', {},
      h('p', { class: 'choice' },
        [size(reply.size), ...formats ?? [], ...(reply.text.escaped && !formats?.includes('JSON') ? ['binary'] : [])].map(tag => h('span', { class: 'tag' }, tag)),
        formats?.length === 0 ? null : command(formats ? 'As stored' : 'Decoded', 'Loading…', () => load(formats !== null), 'format'),
        command(isHex ? 'Text' : 'Hex', '', async () => { isHex = !isHex; draw() }, 'hex'),
        !isHex && (reply.next === null || reply.digest) ? command('Copy', '', copyAll) : null,
        command('Download', 'Downloading…', download), note),
      reply.limit ? h('p', { class: 'warning' }, reply.limit) : null,
      reply.undecoded ? h('p', { class: 'faint' }, `This looks like ${reply.undecoded}, which the console cannot decode.`) : null,
      h('pre', { tabindex: 0, class: isHex ? 'hex' : null }, isHex ? lines.slice(0, isCut ? -1 : undefined).join('\n') : text.slice(0, shown)),
      isCut || reply.next !== null ? h('p', {}, command('Show more', 'Loading…', more)) : null))
  }

  element.append(note)
  attempt('Loading…', () => load(false))
  return element
}
