const { createServer } = require('node:http')
const { Ringhold } = require('@ringhold/sdk')
const serveVisitors = require('./visitors.cjs')

void serveVisitors(createServer, Ringhold)
