import type { Condition, Version } from '@ringhold/sdk/protocol'

/**
 * Returns whether a write's condition holds for a key at this version. An undefined version means that the key is
 * absent.
 */
export function conditionHolds(condition: Condition, version: Version | undefined): boolean {
  switch (condition.type) {
    case 'absent':
      return version === undefined
    case 'present':
      return version !== undefined
    case 'version':
      return version !== undefined && condition.versions.includes(version)
    case 'not-version':
      return version === undefined || !condition.versions.includes(version)
    case 'lease':
      return false
  }
}
