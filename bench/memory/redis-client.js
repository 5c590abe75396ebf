/**
 * A load process for the Redis port. All its clients use one node. An error reply or a closed connection is a problem,
 * because the node must slow the clients down instead.
 */
import { Connection, ConnectionClosed, itemsOf } from '../../test/support/resp-connection.ts'
import { runLoad } from './load-process.js'
import { workloads } from './redis-workloads.js'

await runLoad(async (settings, counts) => {
  const { prepare, round: runRound } = workloads[settings.batch]
  const { respPort, tls } = settings
  const open = () => (tls === undefined ? Connection.open(respPort) : Connection.openTls(respPort, tls))
  const workers = []
  for (let number = 0; number < settings.clients; number++) {
    let connection = await open()
    const client = {
      number,
      prefix: `${settings.name}:${number}`,
      /** Sends a pipeline and resolves with its replies. Errors count as failed calls unless they match `expected`. */
      async send(commands, expected) {
        const replies = await connection.pipeline(commands)
        counts.operations += replies.length
        for (const reply of replies.flatMap((each) => (typeof each === 'string' ? each : itemsOf(each))))
          if (reply[0] === '-' && !expected?.test(reply)) counts.problem('failed', reply)
        return replies
      },
      /** Checks the reply to a read. The value may have been evicted, and `send` has counted an error. */
      verify(reply, value) {
        if (reply === `$${value}`) counts.hits++
        else if (reply !== 'null$' && reply[0] !== '-') counts.problem('wrong', reply)
      },
      expect(isRight, text) {
        if (!isRight) counts.problem('wrong', text)
      },
    }
    await prepare?.(client, settings)
    workers.push(async (round) => {
      try {
        await runRound(client, round, settings)
      } catch (error) {
        if (!(error instanceof ConnectionClosed)) throw error
        counts.problem('disconnects', error.cause ?? error)
        connection = await open()
        // The commands of the closed connection may still take effect, so the client continues with other keys.
        client.prefix += '+'
      }
    })
  }
  return workers
})
