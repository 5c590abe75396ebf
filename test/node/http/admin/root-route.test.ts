import { startNode } from '#node/index.js'
import { test } from '#tap'
import { endNode } from '../../end-node.ts'

const html = { accept: 'text/html,application/xhtml+xml,*/*;q=0.8' }

test('the root page redirects a browser to the console, or lists the main routes', async (t) => {
  for (const consoleUrl of [undefined, 'http://127.0.0.1:7070']) {
    const node = await startNode({ name: 'n1', port: 0, peerPort: 0, logLevel: 'silent', consoleUrl })
    t.teardown(() => endNode(node))
    const answer = await fetch(`${node.clientUrl}/`, { headers: html, redirect: 'manual' })
    if (consoleUrl) t.strictSame([answer.status, answer.headers.get('location')], [302, `${consoleUrl}/`])
    else t.match(await answer.text(), /This is n1, .*\/v1\/topology.*run: ringhold console/s)
    t.match(await (await fetch(`${node.clientUrl}/`)).json(), { status: 404, code: 'RINGHOLD_ROUTE_NOT_FOUND' })
  }
})
