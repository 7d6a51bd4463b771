// A JSON document in the value panel, as a tree. Names and values are text nodes, and numbers are never parsed.

import { bytes, h } from './draw.js'
import { several, size } from './format.js'

/** The levels that are open at first, and the children that one click adds. */
const OPEN_LEVELS = 2
const BATCH = 200

/** The elements of a JSON array. A scalar is `{ text }`, and a container `{ type, children }` with a `label` on each child. */
function parse(text) {
  const tokens = text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]]|[^\s"{}[\],:]+/g)
  let at = 0
  function value() {
    const token = tokens[at++]
    if (token !== '[' && token !== '{') return { text: token }
    const children = []
    while (at < tokens.length && tokens[at] !== ']' && tokens[at] !== '}') {
      const label = token === '{' ? { text: tokens[at++].slice(1, -1) } : children.length
      children.push({ label, ...value() })
    }
    at += 1
    return { type: token === '{' ? 'object' : 'array', children }
  }
  return value().children
}

const summary = (type, count) => `${type}, ${several(count, { array: 'element', object: 'member', string: 'byte' }[type])}`
const name = label => label === undefined ? null : [h('span', { class: typeof label === 'number' ? 'faint' : 'name' }, bytes(label)), ': ']

/** A row that is replaced by what `more` resolves to. */
function moreRow(more) {
  const button = h('button', { type: 'button', class: 'small' }, 'Load more')
  const row = h('li', {}, button)
  button.addEventListener('click', async () => {
    button.disabled = true
    row.replaceWith(...await attempt(more))
  })
  return row
}

async function attempt(rows) {
  try {
    return await rows()
  } catch (error) {
    return [h('li', { class: 'warning', role: 'alert' }, error.message)]
  }
}

/** A row that opens. `rows` is called when it is first opened. */
function branch(label, note, rows, isOpen) {
  const list = h('ul')
  const details = h('details', { open: isOpen }, h('summary', {}, name(label), h('span', { class: 'faint' }, note)), list)
  if (isOpen) list.append(...rows())
  else details.addEventListener('toggle', async () => list.append(...await attempt(rows)), { once: true })
  return h('li', {}, details)
}

function childRows(children, level, from = 0) {
  const rows = children.slice(from, from + BATCH).map(child => row(child, level))
  return from + BATCH < children.length ? [...rows, moreRow(() => childRows(children, level, from + BATCH))] : rows
}

function row({ label, text, type, children }, level) {
  if (children?.length) return branch(label, summary(type, children.length), () => childRows(children, level + 1), level < OPEN_LEVELS && (level === 0 || children.length <= 20))
  return h('li', {}, name(label), h('span', { class: text?.startsWith('"') ? 'string' : 'literal' }, text ?? (type === 'array' ? '[]' : '{}')))
}

/** The rows inside a value that the backend sent. `read(after)` resolves to another. */
function pageRows(page, read) {
  const values = parse(page.values)
  if (!page.children) return values.flatMap(value => value.children?.length ? childRows(value.children, OPEN_LEVELS) : row({ ...value, label: undefined }, 0))
  if (page.type === 'string') return [h('li', { class: 'faint' }, `${summary(page.type, page.count)}: too long to show.`)]
  const load = after => async () => pageRows(await read(after), read)
  const rows = page.children.map(({ label, size: memory, after }) =>
    after ? branch(label, size(memory), load(after), false) : row({ ...values.shift() ?? { text: '–' }, label }, OPEN_LEVELS))
  return page.next ? [...rows, moreRow(load(page.next))] : rows
}

export function documentTree(root, read) {
  const rows = root.children
    ? branch(undefined, summary(root.type, root.count), () => pageRows(root, read), true)
    : parse(root.values).map(value => row({ ...value, label: undefined }, 0))
  return h('ul', { class: 'document code' }, rows)
}
