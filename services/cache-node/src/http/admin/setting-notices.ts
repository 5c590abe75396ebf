/** Turns the warnings about a node's settings into notices of GET /readyz, from where `ringhold doctor` reads them. */
import type { IncomingMessage } from 'node:http'
import type { Authorizer } from '../../auth/authorizer.ts'
import { AccessTokenError } from '../../net/problems.ts'

export interface SettingNotice {
  readonly code: 'misread-setting'
  readonly text: string
  readonly advice: string
}

export interface SettingsSource {
  readonly settingWarnings: readonly string[]
  readonly authorizer: Pick<Authorizer, 'principalOf'>
}

const advice = 'If that is a mistake, correct it. The node reloads a changed file, but a variable needs a restart.'

/** Returns the notices for a request. It gets none unless it authenticates, as they name caches and describe secrets. */
export function settingNoticesFor(
  request: IncomingMessage,
  { settingWarnings, authorizer }: SettingsSource,
): SettingNotice[] {
  try {
    if (settingWarnings.length > 0) authorizer.principalOf(request)
  } catch (error) {
    if (error instanceof AccessTokenError) return []
    throw error
  }
  return settingWarnings.map((text) => ({ code: 'misread-setting', text, advice }))
}
