// A console started with a Sentinel, with --write. The servers are the Sentinel, the primary and its replica.

const { eventually, run, screenshots } = require('./harness.cjs')

run(async ({ page, servers: [sentinel, primary], ports, click, sees, view, start, type }) => {
  await primary.set('greeting', 'hello')
  await start()
  await sees('#summary', '1 primary, 1 replica, 1 Sentinel')

  await view('Prompt')
  await type('SENTINEL GET-MASTER-ADDR-BY-NAME myprimary')
  await sees('#log article', new RegExp(`"${ports[1]}".*:${ports[0]}`, 's'))
  await type('GET greeting')
  await sees('#log article', `hello127.0.0.1:${ports[1]}`)

  // Sentinel promotes only a replica that it has seen in sync.
  await eventually(async () => {
    const [replica = []] = await sentinel.call('SENTINEL', 'REPLICAS', 'myprimary')
    return Number(replica[replica.indexOf('slave-repl-offset') + 1]) > 1
  }, true)
  await view('Topology')
  await sees('.server.replica .tag', 'up to date')
  await click(`Fail over: ${ports[1]}`)
  await sees('dialog h2', `Fail over 127.0.0.1:${ports[1]}?`)
  await sees('dialog', 'so no write is lost')
  await click('Fail over', page.locator('dialog'))
  await sees('#timeline', `Failover: ${ports[2]} replaced ${ports[1]}`)
  await screenshots(page, 'sentinel')
  await view('Load')
  await sees('#markers', `Failover: ${ports[2]} replaced ${ports[1]}`)
})
