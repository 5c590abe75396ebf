#!/usr/bin/env node
import '../dist/ringhold.js'
