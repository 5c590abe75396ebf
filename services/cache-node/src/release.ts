/** The version of Ringhold that this node runs. */
import { readFileSync } from 'node:fs'

// The relative path works both from the compiled modules and from the bundle.
export const release: string = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8')).version
