// The manual's read-only user opens every view, and no command that the page needs is denied.

const assert = require('node:assert/strict')
const { run } = require('./harness.cjs')

run(async ({ page, servers: [redis], click, sees, view, start, type, lookUp }) => {
  await redis.pipeline().select(3).set('string', 'text').hset('hash', 'f', 'v').xadd('stream', '*', 'f', 'v')
    .xgroup('CREATE', 'stream', 'workers', '0').xreadgroup('GROUP', 'workers', 'first', 'STREAMS', 'stream', '>').exec()
  await start()
  await sees('.server', 'primary')
  await view('Load')
  await sees('#clients', 'rubellite-console')
  await view('Keys')
  await page.selectOption('#db', '3')
  await click('Largest keys')
  await sees('#found', '3 keys, largest first')
  await click('Memory by prefix')
  await sees('#found', 'in 3 keys; scan complete')
  for (const key of ['string', 'hash', 'stream']) await lookUp(key)
  await click('workers')
  await sees('dialog td', 'first')
  await page.keyboard.press('Escape')
  await view('Prompt')
  await type('GET string')
  await sees('#log pre', 'text')

  await view('Live')
  for (const [source, channel] of [['commands'], ['channels', 'news'], ['channels', '*'], ['shard', 'news']]) {
    await page.selectOption('#source', source)
    if (channel) await page.fill('#channel', channel)
    await click('Start')
    await sees('#live-about', 'Watching')
    await click('Stop')
    await sees('#live-about', 'Stopped on request')
  }

  // The checks of doctor need more, as the manual says.
  const denied = (await redis.acl('LOG', 100)).map(entry => entry[entry.indexOf('object') + 1])
  assert.deepEqual(denied.filter(command => !/^(acl\||command|config\|get|function\|list|latency\|latest|time)/.test(command)), [])
})
