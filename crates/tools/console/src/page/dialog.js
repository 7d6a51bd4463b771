// The modal dialog for confirmations and edits.

import { known } from './api.js'
import { dataset } from './dataset.js'
import { h, show } from './draw.js'

/** Dialogs can be nested, so each title has its own ID. */
let opened = 0

/** Names the dataset, its primary and the database of what is about to change. */
export function target(database) {
  const sites = known.state?.nodes.some(node => node.site) ? '. The change is replicated to all active-active sites.' : ''
  const { name, cluster, primaries } = dataset()
  const nodes = name?.includes(primaries[0]) ? '' : ` (${primaries.join(', ') || 'no primary is reachable'})`
  return h('p', { class: 'target' }, 'Dataset: ', h('b', {}, name), nodes, cluster && database === '0' ? '' : `, database ${database}`, sites)
}

/**
 * Opens a dialog, and resolves to whether its action succeeded. `run` receives the form's values; if it throws, the dialog stays open
 * and shows the error. A destructive dialog starts with the focus on Cancel, so that a repeated Enter does not confirm it.
 * With `prepare`, the action is disabled until that resolves to true. Without an action, the dialog only shows its content.
 */
export function dialog({ title, content, action, destructive = false, prepare, run = () => {} }) {
  const id = `dialog-${opened += 1}`
  const cancel = h('button', { type: 'button', autofocus: destructive }, action ? 'Cancel' : 'Close')
  const submit = h('button', { class: destructive ? 'danger' : 'primary', hidden: !action, disabled: Boolean(prepare) }, action)
  const problem = h('p', { class: 'warning', role: 'alert' })
  const form = h('form', {}, h('h2', { id }, title), content, problem, h('p', { class: 'choice' }, cancel, submit))
  const element = h('dialog', { 'aria-labelledby': id }, form)
  cancel.addEventListener('click', () => element.close())
  element.addEventListener('cancel', event => { if (cancel.disabled) event.preventDefault() })
  form.addEventListener('submit', async event => {
    event.preventDefault()
    submit.disabled = cancel.disabled = true
    try {
      await run(Object.fromEntries([...form.elements].map(field => [field.name, field.value])))
      element.close('done')
    } catch (error) {
      show(problem, error.message)
    }
    submit.disabled = cancel.disabled = false
  })
  document.body.append(element)
  element.showModal()
  prepare?.().then(isReady => { submit.disabled = !isReady }, error => show(problem, error.message))
  return new Promise(resolve => element.addEventListener('close', () => {
    element.remove()
    resolve(element.returnValue === 'done')
  }))
}
