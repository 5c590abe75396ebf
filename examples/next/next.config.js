import { withRinghold } from '@ringhold/sdk/next'

export default withRinghold({ cacheComponents: true, partialPrefetching: true })
