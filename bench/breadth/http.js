/** The rows of the HTTP API, over one kept-alive connection to the first node. The baseline is the SDK. */
import { once } from 'node:events'
import { Agent, request } from 'node:http'
import { text as textOf } from 'node:stream/consumers'
import { chunksOf, drain, ttlMs } from './inputs.js'

const batchCommandsMax = 1_000

export function http({ cache, fleet }) {
  const agent = new Agent({ keepAlive: true })

  async function send(method, path, body) {
    const headers = body === undefined ? {} : { 'content-type': 'application/json' }
    const sent = request(`${fleet.urls[0]}/v1/caches/default/${path}`, { method, headers, agent })
    const [reply] = await once(sent.end(body === undefined ? undefined : JSON.stringify(body)), 'response')
    const text = await textOf(reply)
    if (reply.statusCode >= 300) throw new Error(`${method} ${path} got status ${reply.statusCode}: ${text}`)
    return text === '' ? undefined : JSON.parse(text)
  }

  async function list(query) {
    let { cursor } = await send('GET', `keys?${query}`)
    while (cursor !== undefined) cursor = (await send('GET', `keys?${query}&cursor=${cursor}`)).cursor
  }

  function single({ key }) {
    const policy = { limit: 1_000_000, periodMs: 1_000 }
    const limiter = cache.limiter('api', policy)
    return [
      ['increment', () => send('POST', `keys/${key}/increment`), () => cache.increment(key)],
      ['limit', () => send('POST', 'keys/api:ada/limit', policy), () => limiter.consume('ada')],
    ]
  }

  function value({ key, value, store: [store] }) {
    const path = `keys/${key}`
    const publish = () => send('POST', '../../channels/news', value)
    return [
      ['PUT', () => send('PUT', path, value), store],
      ['GET', () => send('GET', path), () => cache.get(key)],
      ['HEAD', () => send('HEAD', path), () => cache.has(key)],
      ['PATCH', () => send('PATCH', path, { ttlMs }), () => cache.touch(key, { ttlMs })],
      [
        'get-and-touch',
        () => send('POST', `${path}/get-and-touch`, { ttlMs }),
        () => cache.getAndTouch(key, { ttlMs }),
      ],
      ['take', () => send('POST', `${path}/take`), () => cache.take(key), [store, store]],
      ['DELETE', () => send('DELETE', path), () => cache.delete(key), [store, store]],
      ['publish', publish, () => cache.publish('news', value)],
    ]
  }

  function manyKeys({ keys, value, store: [store] }) {
    const batches = async (fields) => {
      for (const chunk of chunksOf(keys, batchCommandsMax))
        await send('POST', 'batch', { commands: chunk.map((key) => ({ key, ...fields })) })
    }
    return [
      ['batch of sets', () => batches({ type: 'set', value, ttlMs }), store],
      ['batch of gets', () => batches({ type: 'get' }), () => cache.getMany(keys)],
      ['batch of deletes', () => batches({ type: 'delete' }), () => cache.deleteMany(keys), [store, store]],
      ['invalidate', () => send('POST', 'tags/all/invalidate'), () => cache.invalidateTag('all'), [store, store]],
    ]
  }

  function collections({ name, hash, set, board }) {
    const operate = (key, operation) => () => send('POST', `keys/${key}/operations`, operation)
    const increment = operate(board, { type: 'sortedSet.increment', member: name, by: 3 })
    return [
      ['hash.get', operate(hash, { type: 'hash.get', field: name }), () => cache.hash(hash).get(name)],
      ['hash.getAll', operate(hash, { type: 'hash.getAll' }), () => cache.hash(hash).getAll()],
      ['fields', () => send('GET', `keys/${hash}/fields`), () => cache.hash(hash).getAll()],
      ['members', () => send('GET', `keys/${set}/members`), () => cache.memberSet(set).getAll()],
      ['sortedSet.increment', increment, () => cache.sortedSet(board).increment(name, 3)],
      ['sortedSet.range', operate(board, { type: 'sortedSet.range' }), () => cache.sortedSet(board).range()],
    ]
  }

  function wholeCache({ store: [store] }) {
    const prefix = 'few:'
    return [
      ['keys', () => list('limit=1000'), () => drain(cache.keys())],
      ['keys with a prefix', () => list(`prefix=${prefix}`), () => drain(cache.keys({ prefix }))],
      ['count', () => send('GET', 'count'), () => cache.count()],
      [
        'clear with a prefix',
        () => send('DELETE', `keys?prefix=${prefix}`),
        () => cache.clear({ prefix }),
        [store, store],
      ],
    ]
  }

  return { name: 'http', baseline: 'SDK', single, value, manyKeys, collections, wholeCache }
}
