/** `ringhold certs` creates a certificate authority (CA) for a fleet, and certificates for its nodes and clients. */
import type { Command } from 'commander'
import { examples } from '../arguments.ts'
import type { Shell } from '../context.ts'
import { certificateDays, makeCertificates } from '../fleet/certificates.ts'
import type { Report } from '../output/report.ts'

export function addCerts(program: Command, shell: Shell): void {
  program
    .command('certs')
    .summary('create TLS certificates')
    .description(
      `Creates TLS certificates that are valid for ${certificateDays} days. Also creates the certificate authority (CA) that signs them, unless the directory already has one. Keep ca-key.pem secret.`,
    )
    .argument('<dir>', 'output directory')
    .argument(
      '[hosts...]',
      'one argument per certificate: a host name or IP address, or several separated by commas (default: localhost)',
    )
    .option(
      '--client',
      'create certificates for clients under mutual TLS, which cannot act as nodes; each argument names a client (default: client)',
    )
    .addHelpText(
      'before',
      examples(
        'ringhold certs tls cache-1,10.0.0.5 cache-2,10.0.0.6',
        'ringhold certs tls',
        'ringhold certs tls --client shop',
      ),
    )
    .action((dir: string, hosts: string[], { client = false }: { readonly client?: boolean }, command: Command) =>
      shell.run(command, () => certs(dir, hosts, client)),
    )
}

async function certs(dir: string, hosts: readonly string[], isClient: boolean): Promise<Report> {
  const lists = hosts.length === 0 ? [[isClient ? 'client' : 'localhost']] : hosts.map((list) => list.split(','))
  const document = await makeCertificates(dir, lists, { isClient })
  const { ca, made } = document
  const lines = made.map(({ cert, key, hosts }) => `Created ${cert} and ${key} for ${hosts.join(', ')}`)
  const [first] = made
  const variables = `RINGHOLD_TLS_CERT=${first?.cert} RINGHOLD_TLS_KEY=${first?.key} RINGHOLD_TLS_CA=${ca}`
  const advice = isClient
    ? [`Run the CLI with ${variables}`, 'In the SDK, pass the contents of these files as tls: { cert, key, ca }']
    : [`Start a node with ${variables}`, `Configure clients to trust ${ca}`]
  return { document, text: [...lines, ...advice].join('\n') }
}
