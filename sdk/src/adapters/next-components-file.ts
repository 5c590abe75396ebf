/** The file that `withRinghold` names in `cacheHandlers`. The `imports` of package.json select the runtime's variant. */
export { components as default } from '#next-handlers'
