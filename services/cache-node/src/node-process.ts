/** The process of one node: environment in, exit code out. */
import { parentPort } from 'node:worker_threads'
import { keepTicksFast } from '@ringhold/sdk/lane'
import { RingholdError } from '@ringhold/sdk/protocol'
import closeWithGrace from 'close-with-grace'
import { configOf } from './config/config.ts'
import { refuseSmallContainer } from './config/container.ts'
import { helpText } from './config/help.ts'
import { serviceVariables } from './config/service-variables.ts'
import { endLog, newLogger, newNode, oneLine } from './start-node.ts'

/** Above what a stop can take beside the leave timeout: 0.5 s to announce, 2 s to drain, 0.5 s to depart, 2 s for peers. */
const stopMsMax = 8_000

/** A fault in native code is the system's to end: where a process takes these signals itself, it runs into the fault for ever. */
const faultSignals: closeWithGrace.AllEvents[] = ['SIGSEGV', 'SIGBUS', 'SIGILL', 'SIGFPE', 'SIGTRAP']

/** runNode runs the node that the environment describes, until it is told to stop. Whoever made a thread for it hears its URLs. */
export async function runNode(): Promise<void> {
  if (process.argv.includes('--help')) {
    process.stdout.write(helpText())
  } else {
    try {
      const config = configOf(process.env)
      refuseSmallContainer(config.memoryBytesMax, process.constrainedMemory())
      const ignored = serviceVariables(process.env)
      if (ignored.length > 0)
        newLogger(config).warn({ ignored }, 'variables of Kubernetes Services or Docker links are ignored')
      keepTicksFast()
      const node = newNode(config, { onFatal: fail })
      closeWithGrace({ delay: config.leaveTimeoutMs + stopMsMax, skip: faultSignals }, async ({ err }) => {
        if (err) process.stderr.write(`${oneLine(err)}\n`)
        await node.stop()
        await endLog()
      })
      await node.start()
      parentPort?.postMessage({ client: node.clientUrl, peer: node.peerUrl })
    } catch (error) {
      fail(error)
    }
  }
}

function fail(error: unknown): void {
  process.stderr.write(`${oneLine(error)}\n`)
  process.exit(error instanceof RingholdError && error.code === 'RINGHOLD_BAD_CONFIG' ? 2 : 1)
}
