/** Turns the warnings about a node's settings into notices of GET /readyz, from where `ringhold doctor` reads them. */
import type { IncomingMessage } from 'node:http'
import type { Authorizer } from '../../auth/authorizer.ts'

export interface SettingNotice {
  readonly code: 'misread-setting'
  readonly text: string
  readonly advice: string
}

export interface SettingsSource {
  readonly settingWarnings: readonly string[]
  readonly authorizer: Pick<Authorizer, 'optionalPrincipalOf'>
}

const advice = 'If that is a mistake, correct it. The node reloads a changed file, but a variable needs a restart.'

/**
 * Returns the notices for a request, which must authenticate. Those about the secret help to guess it, and with it a
 * client could join as a node, so they need the general admin permission.
 */
export function settingNoticesFor(
  request: IncomingMessage,
  { settingWarnings, authorizer }: SettingsSource,
): SettingNotice[] {
  const principal = settingWarnings.length > 0 ? authorizer.optionalPrincipalOf(request) : undefined
  if (principal === undefined) return []
  return settingWarnings
    .filter((text) => principal.scope === 'admin' || !text.includes('RINGHOLD_SECRET'))
    .map((text) => ({ code: 'misread-setting', text, advice }))
}
