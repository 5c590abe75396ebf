/**
 * A baseline node:http server that sends the same response to every request. Its arguments are the port and the
 * response as JSON.
 */
import { createServer } from 'node:http'
import { keepTicksFast } from '@ringhold/sdk/internal/transport'

const [, , port, reply] = process.argv
const { fields, body } = JSON.parse(reply)
const bytes = Buffer.from(body)
// Apply the same `process.nextTick` tuning as the node, or the baseline's speed would vary from run to run.
keepTicksFast()

createServer((_request, response) => {
  response.writeHead(200, fields)
  response.end(bytes)
}).listen(Number(port), '127.0.0.1')
