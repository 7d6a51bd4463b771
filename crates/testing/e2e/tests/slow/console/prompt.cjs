// Prompt with --write: it follows the database of Keys, and asks before any command that can remove data.

const assert = require('node:assert/strict')
const { run } = require('./harness.cjs')

run(async ({ page, servers: [redis], click, sees, view, start, type }) => {
  await redis.pipeline().select(3).set('s', 'in three').hset('h', 'f', 1).xadd('x', '*', 'f', 1).call('JSON.SET', 'j', '$', '{"a":1}').call('TS.ADD', 't', 1, 1).exec()
  await start()
  await view('Keys')
  await page.selectOption('#db', '3')
  await view('Prompt')
  await type('GET s')
  await sees('#log pre', 'in three')

  for (const line of ['JSON.DEL j $', 'JSON.MERGE j $ null', 'GETDEL s', 'EXPIRE s 0', 'TS.DEL t - +', 'HDEL h f', 'SUNIONSTORE s none', 'SET h v',
    'XADD x MAXLEN 0 * f v', 'EVAL "return redis.call(\'FLUSHALL\')" 0']) {
    await type(line)
    await sees('dialog', 'database 3')
    await click('Cancel')
    await sees('#log article:last-child', 'Cancelled.')
  }
  for (const line of ['SET new 1', 'INCR new', 'HSET h g 1', 'XADD x * f v', 'JSON.SET other $ 1']) {
    await type(line)
    await page.locator('#log article:last-child pre').waitFor()
  }
  assert.equal(await redis.dbsize(), 7)
  await type('GETDEL s')
  await click('Run', page.locator('dialog'))
  await sees('#log article:last-child pre', 'in three')

  await page.fill('#run-db', '0')
  await view('Keys')
  await sees('#found', '0 keys')
})
