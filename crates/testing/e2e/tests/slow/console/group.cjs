// A group of three with --write: an open key follows a planned failover and a crash. The primary is the first server.

const assert = require('node:assert/strict')
const { eventually, run, screenshots } = require('./harness.cjs')

run(async ({ page, servers, ports, click, sees, view, start }) => {
  // A failover closes the connections of clients.
  const call = (at, ...words) => {
    const client = servers[at].duplicate().on('error', () => {})
    return client.call(...words).catch(String).finally(() => client.disconnect())
  }
  await servers[0].mset('first', 'a', 'second', 'b')
  await start()
  await sees('#summary', '1 primary, 2 replicas')
  await view('Keys')
  await click('first')
  await sees('#value .facts', `:${ports[0]}`)
  const save = async value => {
    await click('Edit value')
    await page.fill('dialog textarea', value)
    await click('Save')
    await sees('#value pre', value)
  }

  await view('Topology')
  await click(`Fail over: ${ports[0]}`)
  await click('Fail over', page.locator('dialog'))
  await page.locator('dialog').waitFor({ state: 'detached' })
  await view('Keys')
  await save('after the failover')
  const node = await page.locator('#value .facts dd').last().textContent()
  const second = ports.indexOf(node.split(':')[1])
  assert.ok(second > 0, node)
  await eventually(() => call(second, 'GET', 'first'), 'after the failover')

  await eventually(async () => /durability_copies:3/.test(await call(second, 'INFO')), true)
  await view('Topology')
  await page.locator(`.server.primary[data-id="${node}"]`).waitFor()
  process.kill(Number((await call(second, 'INFO')).match(/process_id:(\d+)/)[1]), 'SIGKILL')
  await sees('.server.down', 'former primary, unreachable')
  await eventually(async () => (await Promise.all([0, 1, 2].map(at => call(at, 'SET', 'ready', 1)))).includes('OK'), true)
  await view('Keys')
  await click('second')
  await sees('#value pre', 'b')
  await save('after the crash')
  await click('Close')

  // A finding is only its title until it is opened.
  await view('Topology')
  await page.locator('.findings li').first().waitFor()
  assert.equal(await page.locator('.findings .case:visible').count(), 0)
  await screenshots(page, 'group')
})
