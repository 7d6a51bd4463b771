// The largest keys and the memory of each prefix, among 50,000 small keys.

const assert = require('node:assert/strict')
const { MARKUP, eventually, run, screenshots } = require('./harness.cjs')

run(async ({ page, servers: [redis], click, sees, view, start }) => {
  const fill = (count, name) => Promise.all(Array.from({ length: count / 1000 }, (_, batch) =>
    redis.mset(Array.from({ length: 1000 }, (_, id) => [name(batch * 1000 + id), 'x'.repeat(40)]).flat())))
  const store = (count, name, bytes) => Promise.all(Array.from({ length: count }, (_, id) => redis.set(name(id), Buffer.alloc(bytes))))
  const column = (table, at) => page.locator(`${table} tbody tr`).evaluateAll((rows, at) => rows.map(row => (row.cells[at].querySelector('.key') ?? row.cells[at]).textContent), at)
  await store(60, id => `video:${id % 3 ? 'hd' : 'sd'}:${id}`, 500_000)
  await start()
  await view('Keys')

  // The first scan has all large keys on one page, and the second spreads them over many.
  for (const total of [60, 100]) {
    await click('Largest keys')
    await sees('#found', `${total} keys, largest first; scan complete`)
    assert.equal((await column('#list', 0)).findLastIndex(name => name.startsWith('video:')), 59)
    assert.equal((await column('#list', 0)).filter(name => name.startsWith('video:')).length, 60)
    await fill(50_000, id => `user:${id}`)
  }

  await store(150, id => `report:${id}`, 100_000)
  await redis.mset(`${MARKUP}:1`, 1, `${MARKUP}:2`, 2, 'plain', 3)
  await click('Search')
  await sees('#list tr:has(.prefix)', /user:.*KB\+/)
  await click('Memory by prefix')
  await sees('#found', 'in 50,213 keys; scan complete')
  assert.deepEqual(await column('#prefixes', 0), ['video:', 'report:', 'user:', `${MARKUP}:`, '(no prefix)'])
  assert.deepEqual(await column('#prefixes', 1), ['60', '150', '50,000', '2', '1'])
  const megabytes = 60 * await redis.memory('USAGE', 'video:hd:10') / 2 ** 20
  assert.ok(Math.abs(parseFloat((await column('#prefixes', 3))[0]) - megabytes) < 0.5)
  await screenshots(page, 'prefixes')
  await click('Keys')
  assert.deepEqual(await column('#prefixes', 1), ['50,000', '150', '60', '2', '1'])
  await click('Keys')
  assert.deepEqual(await column('#prefixes', 1), ['1', '2', '60', '150', '50,000'])
  await click('Memory')

  await click('Split video:')
  await eventually(() => column('#prefixes', 0), ['video:hd:', 'video:sd:'])
  await page.reload()
  await sees('#found', 'in 60 keys; scan complete')
  await click('video:sd:')
  await sees('#found', '20 keys, largest first; scan complete')

  // More prefixes than the console keeps.
  await fill(20_000, id => `${id}:x`)
  await page.fill('#pattern', '')
  await click('Memory by prefix')
  await sees('#found', 'in 70,213 keys; scan complete')
  const names = await column('#prefixes', 0)
  assert.deepEqual([...names.slice(0, 3), names.at(-1), names.length], ['video:', 'report:', 'user:', '(other keys)', 501])
})
