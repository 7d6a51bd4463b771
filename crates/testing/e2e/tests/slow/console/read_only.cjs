// Without --write the page offers no edits, and viewing a value does not modify it.

const assert = require('node:assert/strict')
const { run } = require('./harness.cjs')

run(async ({ page, servers: [redis], click, sees, view, start, type }) => {
  await redis.pfadd('visitors', 'a', 'b', 'c')
  await redis.hset('profile', 'name', 'Ada')
  const before = await redis.getBuffer('visitors')
  await start()
  await view('Keys')
  await click('visitors')
  await sees('.estimate', '3 distinct elements')
  assert.deepEqual(await redis.getBuffer('visitors'), before)
  await click('profile')
  await sees('#value td', 'Ada')
  assert.deepEqual(await page.locator('#value button').allTextContents(), ['Close', 'Refresh'])
  await view('Prompt')
  await type('FLUSHALL')
  await sees('#log', 'the console is read-only')
  assert.equal(await redis.dbsize(), 2)
})
