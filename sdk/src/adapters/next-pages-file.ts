/** The file that `withRinghold` names in `cacheHandler`. The `imports` of package.json select the runtime's variant. */
export { pages as default } from '#next-handlers'
