/** Runs the manual's Socket.IO worker, which adapters.long.ts has copied to worker.js. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { promisify } from 'node:util'
import { createAdapter } from '@ringhold/sdk/socket.io'
import { Server } from 'socket.io'
import { io as connect } from 'socket.io-client'
import { expect, onTestFinished, test } from 'vitest'
import { client, nodes, serve } from './support.js'

test("a worker's event reaches a browser, and the worker ends without a warning", async () => {
  const http = createServer()
  const io = new Server(http, { adapter: createAdapter(client, { prefix: 'chat' }) })
  io.on('connection', (socket) => socket.join('user:42'))
  const browser = connect(await serve(http), { transports: ['websocket'] })
  onTestFinished(() => {
    browser.close()
    return io.close()
  })
  await once(browser, 'connect')
  const event = once(browser, 'report-ready')
  const output = await promisify(execFile)(process.execPath, ['worker.js'], { env: { RINGHOLD_NODES: nodes } })
  expect(output).toEqual({ stdout: '', stderr: '' })
  expect(await event).toEqual([{ id: 7 }])
})

test('the worker fails if no node is reachable', async () => {
  const run = promisify(execFile)(process.execPath, ['worker.js'], { env: { RINGHOLD_NODES: 'http://127.0.0.1:0' } })
  await expect(run).rejects.toMatchObject({ code: 1, stderr: expect.stringContaining('RINGHOLD_NO_NODES') })
})
