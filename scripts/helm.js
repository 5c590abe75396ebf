/**
 * Prints the path of the Helm binary that the tests use: the HELM variable, or else a pinned version. That version is
 * installed if necessary, from conda-forge with micromamba, or else from Helm's Go module.
 */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'

const version = '4.2.0'
const folder = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'ringhold-helm', version)
const helm = join(folder, 'bin/helm')
const installers = [
  ['micromamba', 'create', '--yes', '--quiet', '--prefix', folder, '-c', 'conda-forge', `kubernetes-helm=${version}`],
  ['go', 'install', `helm.sh/helm/v4/cmd/helm@v${version}`],
]

console.log(process.env.HELM || installed())

function installed() {
  const env = { ...process.env, GOBIN: join(folder, 'bin'), CGO_ENABLED: '0' }
  for (const [command, ...args] of installers)
    if (!existsSync(helm)) spawnSync(command, args, { env, stdio: ['ignore', process.stderr, 'inherit'] })
  if (existsSync(helm)) return helm
  console.error(`could not install Helm ${version} with micromamba or Go; install one of them, or set HELM to its path`)
  process.exit(1)
}
