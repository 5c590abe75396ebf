#!/usr/bin/env node
/**
 * Records the public API and wire frames of a release. The compatibility tests compare every later build with this
 * record.
 *
 *       npm run surface                 records this checkout; run it when releasing
 *
 * Frames recorded by earlier versions are never changed. Only new frames are added.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { framesToday } from '../test/dist/release/frames.js'
import { surfaceOf } from '../test/dist/release/surface.js'

const root = fileURLToPath(new URL('..', import.meta.url))
const surfaceFile = `${root}test/release/released-surface.json`
const framesFile = `${root}test/release/released-frames.json`

writeFileSync(surfaceFile, JSON.stringify(await surfaceOf(root)))
writeFileSync(framesFile, JSON.stringify({ ...framesToday(), ...JSON.parse(readFileSync(framesFile, 'utf8')) }))
execFileSync('npx', ['biome', 'format', '--write', surfaceFile, framesFile], { cwd: root })
