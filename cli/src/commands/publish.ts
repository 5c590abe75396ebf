/** `ringhold publish` sends a message, either an argument as text or stdin as bytes. */
import { messageBytesMax } from '@ringhold/sdk/internal/protocol'
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Context, Shell } from '../context.ts'
import { withClient } from '../fleet/with-cache.ts'
import { plural } from '../output/format.ts'
import type { Report } from '../output/report.ts'
import { contentOfArgument, contentTypeHelp } from '../stdin.ts'

interface PublishOptions {
  readonly contentType?: string
}

export function addPublish(program: Command, shell: Shell): void {
  program
    .command('publish')
    .summary('send a message to the subscribers of a channel')
    .description(
      'Sends a message to the subscribers of a channel on all nodes, and prints their number. Pass - as the message to read raw bytes from stdin.',
    )
    .argument('<channel>')
    .argument('<message>', 'text to send, or - to read from stdin')
    .option('--content-type <type>', contentTypeHelp)
    .addHelpText(
      'before',
      examples(
        'ringhold publish news Hello',
        'ringhold publish orders:new - --content-type application/json < order.json',
      ),
    )
    .action((channel: string, message: string, options: PublishOptions, command: Command) =>
      shell.run(command, (context) => publish(context, channel, message, options)),
    )
}

async function publish(context: Context, channel: string, message: string, options: PublishOptions): Promise<Report> {
  const content = await contentOfArgument(message, messageBytesMax, 'RINGHOLD_MESSAGE_TOO_LARGE')
  const { contentType = content.contentType } = options
  const receivers = await withClient(context, (client) => client.publish(channel, content.value, { contentType }))
  return {
    document: { channel, bytes: content.value.length, contentType, receivers },
    text: plural(receivers, 'receiver'),
  }
}
