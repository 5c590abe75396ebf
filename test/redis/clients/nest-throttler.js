/**
 * Runs a NestJS application with its throttler and Redis storage for each URL. Together they allow 25 requests for each
 * value of the header `x-user`. Usage: node nest-throttler.js REDIS_URL... Prints the applications' URLs as JSON.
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
  const throttlers = [
    { limit: 25, ttl: 600_000, blockDuration: 1_200_000, getTracker: ({ headers }) => headers['x-user'] },
  ]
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
console.log(JSON.stringify(await Promise.all(apps.map((app) => app.getUrl()))))
