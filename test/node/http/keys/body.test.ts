import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import { test } from 'tap'
import { readBody } from '#node/http/keys/body.js'
import { fill, smallAccounts } from '../../memory/small-accounts.ts'

test('a complete upload waits for a buffer, even after its request has closed', async (t) => {
  const bytesMax = 1_048_576
  const accounts = smallAccounts()
  const release = fill(accounts.input)
  const value = Buffer.alloc(bytesMax / 2, 7)
  const request = Object.assign(new Readable(), { headers: { 'content-length': String(value.length) } })
  request.push(value)
  request.push(null)
  const reading = readBody({ request: request as IncomingMessage, accounts, bytesMax })
  await once(request, 'close')
  release()
  t.ok(value.equals((await reading).bytes))
})
