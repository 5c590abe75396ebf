/** Runs the recipe for model replies with the AI SDK and its mock models, and prints what its visitors get as JSON. */
import { Ringhold } from '@ringhold/sdk'
import { generateText } from 'ai'
import { MockEmbeddingModelV4, MockLanguageModelV4 } from 'ai/test'

const client = await Ringhold.connect({ nodes: process.env.NODES, timeoutMs: 60_000 })
const reports = []
client.on('error', ({ code }) => reports.push(code))
process.on('warning', ({ name, message }) => name === 'RingholdWarning' && reports.push(message))

let whileGenerating
const languageModel = new MockLanguageModelV4({
  async doGenerate({ prompt, abortSignal }) {
    await whileGenerating?.()
    abortSignal?.throwIfAborted()
    const { text } = prompt[0].content[0]
    return {
      content: [{ type: 'text', text: `About ${text}` }],
      finishReason: { unified: text === 'everything' ? 'length' : 'stop' },
      usage: { inputTokens: { total: 3 }, outputTokens: { total: 9 } },
      warnings: [],
    }
  },
})
const vector = Array.from({ length: 1_536 }, (_, at) => Math.sin(at))
const embeddingModel = new MockEmbeddingModelV4({ doEmbed: async () => ({ embeddings: [vector], warnings: [] }) })
Object.assign(globalThis, { client, languageModel, embeddingModel })
const { replyTo, embeddingOf } = await import('./model-recipe.js')
const modelCalls = () => languageModel.doGenerateCalls.splice(0)
const seen = {}

const first = new AbortController()
whileGenerating = () => first.abort()
const visitors = [replyTo('lamps', first.signal), ...Array.from({ length: 5 }, () => replyTo('lamps'))]
const outcomes = await Promise.allSettled(visitors)
whileGenerating = undefined
seen.visitors = outcomes.map(({ value, reason }) => value?.text ?? reason.name)
seen.hit = await replyTo('lamps')
seen.modelHadSignal = modelCalls().map(({ abortSignal }) => abortSignal instanceof AbortSignal)

await replyTo('everything')
await replyTo('everything')
seen.callsForCutOffReply = modelCalls().length

const embeddings = [await embeddingOf('lamps'), await embeddingOf('lamps')]
seen.embeddings = embeddings.map(
  (each) => each instanceof Float32Array && each.every((x, at) => x === Math.fround(vector[at])),
)
seen.embeddingCalls = embeddingModel.doEmbedCalls.length
const [key] = await Array.fromAsync(client.keys({ prefix: 'embedding:' }))
seen.embeddingBytes = (await client.getBytes(key)).value.length
seen.reports = reports.splice(0)

await client.getOrSet('whole result', () => generateText({ model: languageModel, prompt: 'lamps' }))
await client.close()
console.log(JSON.stringify({ ...seen, reportsOfWholeResult: reports }))
