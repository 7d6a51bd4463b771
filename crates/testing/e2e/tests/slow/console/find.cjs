// Finding and deleting: a key by its name or URL, databases, separators, the filter inside a key, and deleting what matches.

const assert = require('node:assert/strict')
const { eventually, run, screenshots } = require('./harness.cjs')

run(async ({ page, servers: [redis], click, sees, view, start, lookUp }) => {
  const fill = redis.pipeline()
  for (let id = 0; id < 3000; id += 1) {
    fill.set(`user:${id}`, `User ${id}`).hset('hash', `field-${id}`, id).sadd('set', `m-${id}`).zadd('zset', id, `m-${id}`).rpush('list', `m-${id}`)
  }
  await fill.set('a[1]?&b=%', 'odd').select(3).mset('img/a', 1, 'img/b', 2, 'user:1', 'in three').select(0).exec()
  await start()
  await view('Keys')
  await page.locator('#more').waitFor()
  const [panel, dialog] = [page.locator('#value'), page.locator('dialog')]
  const scans = async () => (await redis.info('commandstats')).match(/cmdstat_scan:calls=(\d+)/)[1]

  const before = await scans()
  await lookUp('user:1')
  await sees('#value pre', 'User 1')
  assert.equal(new URL(page.url()).hash, '#keys?db=0&pattern=user:1&key=user:1')
  assert.equal(await page.locator('#purge').isVisible(), false, 'the pattern matches more than the list shows')
  await lookUp('a[1]?&b=%')
  assert.equal(await scans(), before)
  await page.reload()
  await sees('#value pre', 'odd')
  await page.goBack()
  await sees('#value pre', 'User 1')

  await sees('#db', '3 (3 keys)')
  await page.fill('#pattern', '')
  await page.selectOption('#db', '3')
  await page.fill('#separator', '/')
  await sees('#list tr:has(.prefix)', /img\/\s*2/)
  await click('user:1')
  await page.reload()
  await sees('#value pre', 'in three')
  await eventually(() => page.inputValue('#db'), '3')
  await page.selectOption('#db', '0')

  const filter = async pattern => { await panel.locator('.filter input').fill(pattern); await click('Filter', panel) }
  for (const key of ['list', 'zset', 'set', 'hash']) {
    await lookUp(key)
    await filter('-2999')
    await eventually(() => panel.locator('tbody tr').count(), 1)
    await sees('#value td', '-2999')
  }
  await filter('absent')
  await sees('#value', 'Nothing matches.')
  await filter('field-1??')
  await sees('#value td', 'field-1')
  await click('Delete matching', panel)
  await sees('dialog', '100 fields match field-1??')
  await click('Delete', dialog)
  await sees('dialog', 'Deleted 100 fields')
  await click('Close', dialog)
  assert.equal(await redis.hlen('hash'), 2900)

  await lookUp('user:1')
  await click('Scan for more')
  await page.locator('#purge').click()
  await sees('dialog', '1,111 keys match *user:1*')
  await screenshots(page, 'purge')
  await click('Cancel')
  assert.equal(await redis.dbsize(), 3005)
  await page.locator('#purge').click()
  await click('Delete', dialog)
  await sees('dialog', 'Deleted 1,111 keys')
  await click('Close', dialog)
  await sees('#found', '0 keys; scan complete')
  assert.match(await redis.info('keyspace'), /db0:keys=1894,.*db3:keys=3,/s)

  // A part is literal text, and may have the escapes that the page prints.
  const names = ['c:App\\Models\\User', 'c:AppModelsUser', 'line\nbreak', 'line break']
  for (const name of names) await redis.multi().set(name, 1).hset('hash', name, 1).rpush('list', name).exec()
  for (const [part, name] of [['App\\Models\\User', names[0]], ['line\\nbreak', names[2]]]) {
    for (const key of ['hash', 'list']) {
      await lookUp(key)
      await filter(part)
      await eventually(() => panel.locator('tbody tr').count(), 1)
      assert.ok((await panel.locator('.cell').allTextContents()).includes(name))
    }
    await page.fill('#pattern', part)
    await click('Search')
    await page.locator('#purge').click()
    await click('Delete', dialog)
    await sees('dialog', 'Deleted 1 key')
    await click('Close', dialog)
  }
  assert.deepEqual(await redis.mget(names), [null, '1', null, '1'])
})
