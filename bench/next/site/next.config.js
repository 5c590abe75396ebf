import { withRinghold } from '@ringhold/sdk/next'

// Do not look for a newer Next.js on the internet.
const config = { cacheMaxMemorySize: 268_435_456, experimental: { agentUpgrade: false } }

export default process.env.CACHE === 'ringhold' ? withRinghold(config) : config
