import { createServer } from 'node:http'
import { Ringhold } from '@ringhold/sdk'
import serveVisitors from './visitors.cjs'

await serveVisitors(createServer, Ringhold)
