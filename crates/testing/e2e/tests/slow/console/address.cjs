// A replica becomes a staging copy, and the address keeps it as the target. The servers are the primary and its replica.

const assert = require('node:assert/strict')
const { MARKUP, eventually, run, screenshots } = require('./harness.cjs')

run(async ({ page, servers: [production, staging], ports, click, sees, view, start, type, stopConsole }) => {
  await start()
  await sees('#summary', '1 primary, 1 replica')
  await staging.replicaof('NO', 'ONE')
  await sees('#timeline', `${ports[1]} was detached from ${ports[0]}`)
  await screenshots(page, 'detached')

  await view('Prompt')
  await page.selectOption('#dataset', { label: `127.0.0.1:${ports[1]}` })
  await page.fill('#run-db', '3')
  const moves = [() => {}, () => page.reload(), async () => { await page.goBack(); await page.goForward() }, () => page.press('#skip', 'Enter')]
  for (const [at, move] of moves.entries()) {
    await move()
    await sees('#hint', 'A command runs')
    await type(`HSET user:1 ${at} x`)
    await sees('#log article:last-child', new RegExp(`${at} x1.*:${ports[1]}, database 3`))
  }
  await staging.select(3)
  assert.equal(await staging.hlen('user:1'), moves.length)
  assert.doesNotMatch(await production.info('keyspace'), /db\d/)

  // The selected node is a part of the target.
  await page.selectOption('#run-node', `127.0.0.1:${ports[1]}`)
  await page.reload()
  await eventually(() => page.inputValue('#run-node'), `127.0.0.1:${ports[1]}`)

  const odd = `${MARKUP}&db=0#%+ `
  await staging.mset('user:2', 'text', `${odd}1`, 1, `${odd}2`, 2, `${odd}3`, 3)
  const shows = async (db, pattern, kind, found) => {
    await eventually(() => Promise.all(['#dataset', '#db', '#pattern', '#type'].map(field => page.inputValue(field))), [`server:127.0.0.1:${ports[1]}`, db, pattern, kind])
    await sees('#found', `${found}; scan complete`)
  }
  const steps = [['3', '', '', '5 keys'], ['3', 'user:*', 'hash', '1 key'], ['3', odd, '', '3 keys'], ['0', odd, '', '0 keys']]
  await view('Keys')
  await shows(...steps[0])
  for (const step of steps.slice(1, 3)) {
    await page.fill('#pattern', step[1])
    await page.selectOption('#type', step[2])
    await click('Search')
    await page.reload()
    await shows(...step)
  }
  await page.selectOption('#db', '0')
  await shows(...steps[3])
  for (const at of [2, 1, 0]) {
    await page.goBack()
    await shows(...steps[at])
  }
  await page.goForward()
  await shows(...steps[1])

  // Another view keeps the search and the open key, and so does Back from another dataset.
  await click('user:1')
  await view('Topology')
  assert.doesNotMatch(await page.textContent('#timeline'), /Failover/)
  await page.reload()
  await view('Keys')
  await sees('#value .facts', `:${ports[1]}`)
  await page.selectOption('#dataset', { label: `127.0.0.1:${ports[0]}` })
  await sees('#value', 'Select a key')
  await sees('#found', '0 keys')
  await page.goBack()
  await shows(...steps[1])
  await sees('#value .facts', `:${ports[1]}`)

  stopConsole()
  await sees('#summary', 'State unknown')
})
