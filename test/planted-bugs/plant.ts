/** Preload script: `node --import plant.ts SCRIPT` runs a script with the bug that PLANTED_BUG describes. */
import { register } from 'node:module'
import type { Plant } from './plant-hook.ts'

const plant: Plant = JSON.parse(process.env.PLANTED_BUG ?? '{}')

register('./plant-hook.ts', import.meta.url, { data: { ...plant, file: import.meta.resolve(plant.file) } })
