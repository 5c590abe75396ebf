/**
 * Runs a NestJS application with its throttler and Redis storage for each URL, and exceeds their common limit. Usage:
 * node nest-throttler.js REDIS_URL... Prints the status and the remaining requests of each response, sorted, as JSON.
 */
import { ThrottlerStorageRedisService } from '@nest-lab/throttler-storage-redis'
import { Controller, Get, Module } from '@nestjs/common'
import { APP_GUARD, NestFactory } from '@nestjs/core'
import { ThrottlerGuard, ThrottlerModule } from '@nestjs/throttler'

class Home {
  show() {}
}
Get()(Home.prototype, 'show', Object.getOwnPropertyDescriptor(Home.prototype, 'show'))
Controller()(Home)

async function start(url) {
  const throttlers = [{ limit: 25, ttl: 600_000, blockDuration: 1_200_000 }]
  class Application {}
  Module({
    imports: [ThrottlerModule.forRoot({ throttlers, storage: new ThrottlerStorageRedisService(url) })],
    controllers: [Home],
    providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }],
  })(Application)
  const app = await NestFactory.create(Application, { logger: ['error'], forceCloseConnections: true })
  await app.listen(0, '127.0.0.1')
  return app
}

const apps = await Promise.all(process.argv.slice(2).map(start))
const results = await Promise.all(
  Array.from({ length: 60 }, async (_, at) => {
    const { status, headers } = await fetch(await apps[at % apps.length].getUrl(), { method: 'HEAD' })
    const waits = Math.ceil((headers.get('retry-after') ?? headers.get('x-ratelimit-reset')) / 600)
    return `${status} with ${headers.get('x-ratelimit-remaining')} left for ${waits} windows`
  }),
)
console.log(JSON.stringify(results.sort()))
await Promise.all(apps.map((app) => app.close()))
