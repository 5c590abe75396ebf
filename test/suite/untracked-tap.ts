/**
 * Loads tap without its async hook, so this file must be the first to import tap. The hook follows every promise and
 * timer to find the test that caused an uncaught error, which takes a fifth of the CPU time of a test that makes many
 * calls. progress.ts fails the running test instead.
 */
import asyncHooks from 'node:async_hooks'
import { syncBuiltinESMExports } from 'node:module'

const { createHook } = asyncHooks
const idleHook: asyncHooks.AsyncHook = { enable: () => idleHook, disable: () => idleHook }

asyncHooks.createHook = () => idleHook
syncBuiltinESMExports()
export const { default: tap, test } = await import('tap')
asyncHooks.createHook = createHook
syncBuiltinESMExports()
