/**
 * Prints the path of the Helm binary that the tests use: the HELM variable, or else the version that
 * program-versions.js chooses. That version is installed if necessary, from conda-forge with micromamba, or from Helm's
 * Go module on a machine without micromamba.
 */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { helmInstaller, helmModule, helmVersion } from './program-versions.js'

try {
  console.log(process.env.HELM || installed(helmVersion()))
} catch (error) {
  console.error(`helm: ${error.message}`)
  process.exitCode = 1
}

function installed(version) {
  const folder = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'ringhold-helm', version)
  const helm = join(folder, 'bin/helm')
  if (existsSync(helm)) return helm
  const installer = helmInstaller()
  const args = {
    micromamba: ['create', '--yes', '--quiet', '--prefix', folder, '-c', 'conda-forge', `kubernetes-helm==${version}`],
    go: ['install', `${helmModule}/cmd/helm@v${version}`],
  }
  const env = { ...process.env, GOBIN: join(folder, 'bin'), CGO_ENABLED: '0' }
  spawnSync(installer, args[installer], { env, stdio: ['ignore', process.stderr, 'inherit'] })
  if (existsSync(helm)) return helm
  throw new Error(`could not install Helm ${version} with ${installer}; install it yourself, and set HELM to its path`)
}
