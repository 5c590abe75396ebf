/**
 * Sets V8 flags in a running process. Node.js warns that this can crash a process, and V8 changes its flags with every
 * version, so they are set only on the versions that the tests run on.
 */
import { setFlagsFromString } from 'node:v8'

export const testedNodeVersions: readonly string[] = ['26']

/** Whether the node sets V8 flags and uses private fields of Node.js. Without them, it takes more memory and time. */
export const isTestedNodeVersion = testedNodeVersions.includes(process.versions.node.split('.')[0] as string)

/** Sets a flag, unless this version of Node.js is untested. */
export function setV8Flag(flag: string): void {
  if (isTestedNodeVersion) setFlagsFromString(flag)
}
