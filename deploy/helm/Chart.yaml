apiVersion: v2
name: ringhold
description: A fleet (cluster) of Ringhold, the distributed in-memory cache for Node.js teams
type: application
version: 0.14.0
appVersion: 0.14.0
keywords: [cache, redis]
