/** Preload script: `node --import plant.js worker.js …` runs the simulator with the bug described in SIM_PLANT. */
import { register } from 'node:module'

register('./plant-hook.js', import.meta.url, { data: JSON.parse(process.env.SIM_PLANT ?? '{}') })
