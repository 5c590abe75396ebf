/**
 * Exits with 0 if the `prepare` script should skip the build. Because the root package has a `ringhold` binary,
 * `npx ringhold` in a checkout links the checkout into npx's cache, and npm runs `prepare` for every such link. Without
 * this check, each command would first build the project.
 */
import { existsSync } from 'node:fs'

const programs = ['../cli/dist/ringhold.js', '../services/cache-node/dist/main.js']
const isBuilt = programs.every((path) => existsSync(new URL(path, import.meta.url)))

process.exitCode = process.env.npm_command === 'exec' && isBuilt ? 0 : 1
