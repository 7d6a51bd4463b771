// A replica becomes a staging copy while its console is open, with --write. The servers are the replica and its primary.

const assert = require('node:assert/strict')
const { eventually, run } = require('./harness.cjs')

run(async ({ page, servers: [copy, source], ports, click, sees, view, start, lookUp }) => {
  await source.multi().set('customer:1', 'real').hset('customer:2', 'name', '', 'city', 'Oslo').exec()
  await eventually(() => copy.dbsize(), 2)
  await start()
  await sees('#dataset-name', `127.0.0.1:${ports[1]}, primary of 127.0.0.1:${ports[0]}`)
  await view('Keys')
  const dialog = page.locator('dialog')
  const refused = async (action, text) => { await click(action, dialog); await sees('dialog', text); await click('Cancel') }

  await lookUp('customer:2')
  await click('Remove', page.locator('#value tr', { hasText: 'name' }))
  await source.hset('customer:2', 'name', 'Ada')
  await refused('Remove', 'Another client has changed this value')

  await lookUp('customer:1')
  await click('Delete key')
  await copy.replicaof('NO', 'ONE')
  await refused('Delete', 'no longer a part of this dataset')
  await eventually(() => page.locator('#dataset option:checked').textContent(), `127.0.0.1:${ports[0]}`)
  await page.fill('#pattern', 'customer:*')
  await click('Search')
  await click('Delete matching')
  await click('Delete', dialog)
  await sees('dialog', 'Deleted 2 keys')
  assert.deepEqual([await copy.dbsize(), await source.dbsize()], [0, 2])
})
