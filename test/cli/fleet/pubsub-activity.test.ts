import { pubSubText } from '#cli/fleet/pubsub-activity.js'
import { test } from '#tap'
import { addNode } from '../../integration/in-process-fleet.ts'
import { subscribeOverHttp } from '../../node/http/event-source.ts'
import { called } from '../ringhold.ts'

test('stats and clients show subscribers and messages, and name no channel', async (t) => {
  const { clientUrl } = await addNode(t, [], 'n1')
  const cli = async (...words: string[]) => (await called([...words, '--seeds', clientUrl], {})).stdout
  t.notMatch(await cli('stats'), 'SUBSCRIBERS')
  await subscribeOverHttp(t, `${clientUrl}/v1/channels?channel=secret&channel=b&pattern=s*`, { 'user-agent': 'page' })
  await fetch(`${clientUrl}/v1/channels/secret`, { method: 'POST' })
  t.match(
    await cli('stats'),
    /CHANNELS +PATTERNS +SUBSCRIBERS +PUBLISHED +DELIVERED +GAPS +CLOSED\nn1 +2 +1 +1 +1 +2 +0 +0\n$/,
  )
  t.match(await cli('clients'), / 3 +0 B .* page\n/)
  const json = await cli('stats', '--json')
  t.notMatch(json, 'secret')
  const { nodes } = JSON.parse(json)
  t.match(pubSubText([...nodes, { node: 'n9' }]), /\nn1 +2 .*\nn9( +-){7}$/, 'a silent node has no figures')
})
