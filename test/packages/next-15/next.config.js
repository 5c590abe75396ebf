import { withRinghold } from '@ringhold/sdk/next'

export default withRinghold({ experimental: { cpus: 1, serverMinification: false } })
