/**
 * The protocol of the supervisor's control socket. A command sends one JSON line, the supervisor replies with one JSON
 * line, and the connection closes. There is no authentication, because only the owner can enter the socket's directory
 * (mode 0700). On Windows, only its creator and administrators can write to a named pipe.
 */
import type { ErrorCode } from '@ringhold/sdk/internal/protocol'
import type { SettingsChange } from './node-process.ts'
import type { NodeRecord } from './state-folder.ts'
import type { Change, KillSignal } from './supervised-node.ts'

/** Maximum size of a request or reply line. The status of 100 nodes takes about a tenth of it. */
export const messageBytesMax = 256 * 1024

export type ControlRequest =
  | { readonly action: 'status' }
  | { readonly action: 'add'; readonly name?: string; readonly settings?: SettingsChange | undefined }
  | { readonly action: 'start'; readonly node: string; readonly settings?: SettingsChange | undefined }
  | { readonly action: 'check' | 'configure'; readonly settings: SettingsChange }
  | { readonly action: 'remove'; readonly node: string }
  | { readonly action: 'variables' | 'revert' }
  | { readonly action: 'kill'; readonly node: string; readonly signal: KillSignal }

/** The result type of each control action. */
export interface ControlResult {
  readonly status: NodeRecord[]
  readonly add: Change
  readonly start: Change
  readonly kill: Change
  readonly check: undefined
  readonly configure: undefined
  readonly revert: undefined
  readonly remove: undefined
  readonly variables: NodeJS.ProcessEnv
}

export type ControlReply =
  | { readonly ok: true; readonly result: unknown }
  | { readonly ok: false; readonly code: ErrorCode; readonly detail: string; readonly advice?: string | undefined }
