import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { startNode } from '#node/index.js'
import { freePorts } from '#support/free-ports.ts'
import { test } from '#tap'
import { endNode } from '../../node/end-node.ts'
import { stateFolder } from '../ringhold.ts'

const bin = fileURLToPath(new URL('../../../cli/bin/ringhold.js', import.meta.url))

test('ringhold console serves any fleet until it is stopped', async (t) => {
  const node = await startNode({ name: 'far-away', port: 0, peerPort: 0, logLevel: 'silent' })
  t.teardown(() => endNode(node))
  const [port] = await freePorts(1)
  const command = spawn(process.execPath, [bin, 'console', '--nodes', node.clientUrl, '--port', `${port}`], {
    env: { ...process.env, RINGHOLD_STATE_DIR: stateFolder(t) },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.teardown(() => command.kill('SIGKILL'))
  const [line] = (await once(createInterface({ input: command.stdout }), 'line')) as [string]
  t.match(line, /^Console: http:\/\/127\.0\.0\.1:\d+\/#key=[\w-]+$/)
  t.match(await (await fetch(line.replace('Console: ', ''))).text(), '<title>Ringhold</title>')
  command.kill('SIGTERM')
  t.strictSame(await once(command, 'exit'), [0, null])
})
