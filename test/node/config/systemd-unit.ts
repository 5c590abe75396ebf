/** Reads the template unit as systemd would for one instance on the host `cache-a`. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

export const unitFile = new URL('../../../deploy/systemd/ringhold@.service', import.meta.url)

/** Returns the words of all lines that assign a setting, without their quotes. */
export function settingOf(name: string, instance: string): string[] {
  const text = readFileSync(unitFile, 'utf8').replaceAll('\\\n', ' ')
  const lines = text.match(new RegExp(`(?<=^${name}=).*`, 'gm')) ?? []
  const value = lines.join(' ').replaceAll('%H', 'cache-a').replaceAll('%i', instance)
  if (/[%$\\]/.test(value.replaceAll('$$', ''))) throw new Error(`systemd would substitute more in ${name}=${value}`)
  const words = value.replaceAll('$$', '$').matchAll(/'([^']*)'|"([^"]*)"|\S+/g)
  return [...words].map(([word, single, double]) => single ?? double ?? word)
}

/** Runs `ExecStart` with `env` in place of the node, and returns the program and variables that the node would have. */
export function dryStart(instance: string, environmentFile: Record<string, string> = {}) {
  const [shell = '', flag = '', script = ''] = settingOf('ExecStart', instance)
  const [setup, program] = script.split('exec /usr/bin/node ')
  if (program === undefined) throw new Error('the node must replace the shell, so that it is the main process')
  const { status, stdout, stderr } = spawnSync(shell, [flag, `${setup} /usr/bin/env`], {
    env: { ...variablesIn(settingOf('Environment', instance).join('\n')), ...environmentFile },
    encoding: 'utf8',
  })
  return { status, stderr, program, env: variablesIn(stdout) }
}

export function variablesIn(text: string): Record<string, string> {
  return Object.fromEntries([...text.matchAll(/^(RINGHOLD_\w+)=(.*)/gm)].map(([, name, value]) => [name, value]))
}
