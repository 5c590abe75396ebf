/**
 * Builds the manual's web site in site/dist/html, after installing its tools in site/node_modules.
 *
 *       npm run site                          for the root of a host
 *       SITE_BASE=/ringhold/ npm run site     for a path below it
 *       npm --prefix site run preview         serves a site that was built for the root, on localhost
 */
import { execSync } from 'node:child_process'
import { copyFileSync, existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../scripts/release/contents.js'
import { outputFolder, readSettings, siteFolder } from './settings.js'

try {
  readSettings()
  installTools()
  const { apiReference } = await import('./api-reference.js')
  const { writePages } = await import('./pages.js')
  const { build } = await import('vitepress')
  rmSync(join(siteFolder, 'dist'), { recursive: true, force: true })
  writePages(await apiReference())
  await build(siteFolder)
  console.log(`wrote ${outputFolder}`)
} catch (error) {
  console.error(`site: ${error.message}`)
  process.exit(1)
}

/** Installs the locked versions, unless they are installed. `npm run generate -- lockfiles site` updates them. */
function installTools() {
  const locked = join(root, 'test/lockfiles/site.npm.lock')
  const installed = join(siteFolder, 'node_modules/.site.npm.lock')
  if (existsSync(installed) && readFileSync(installed).equals(readFileSync(locked))) return
  copyFileSync(locked, join(siteFolder, 'package-lock.json'))
  execSync('npm ci --ignore-scripts --no-audit --no-fund', { cwd: siteFolder, stdio: 'inherit' })
  copyFileSync(locked, installed)
}
