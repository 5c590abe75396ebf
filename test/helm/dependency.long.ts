/** Renders the chart as a dependency of an application's chart. */
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { test } from '#tap'
import { parentChart } from './folders.ts'
import { chart, helm } from './helm.ts'
import { allFeatures, render, withTestPod, type Yaml } from './render.ts'

const aliases = [{ alias: 'pages' }, { alias: 'sessions' }]

test("the README's parent chart has two fleets, and a condition removes one", async (t) => {
  const blocks = readFileSync(`${chart}/README.md`, 'utf8').matchAll(/^```yaml\n(.*?)^```/gms)
  const [{ dependencies }, values] = [...blocks].map(([, text = '']) => parse(text))
  const path = parentChart(t, dependencies)
  const fleetsOf = async (values: Yaml) => {
    const { all } = await render(values, { path, release: 'shop' })
    return all.filter(({ kind }) => kind === 'StatefulSet').map(({ metadata }) => metadata.name)
  }
  t.strictSame(await fleetsOf(values), ['shop-ringhold', 'shop-sessions'])
  t.strictSame(await fleetsOf({ ...values, pages: { enabled: false } }), ['shop-sessions'])
  await t.resolves(helm(['lint', path, '--values=-'], JSON.stringify(values)))
})

test('two aliases share no name, and no selector matches the pods of both', async (t) => {
  const path = parentChart(t, aliases)
  const features = { ...allFeatures, ...withTestPod, serviceAccount: { create: true } }
  for (const [release, override] of [
    ['ringhold-sessions', { nameOverride: 'sessions' }],
    ['a'.repeat(53), { nameOverride: 's'.repeat(52) }],
    ['shop', { fullnameOverride: 's'.repeat(52) }],
  ] as const) {
    const { all, pods } = await render({ pages: features, sessions: { ...features, ...override } }, { path, release })
    t.equal(new Set(all.map(({ kind, metadata }) => `${kind} ${metadata.name}`)).size, all.length)
    for (const { kind, metadata, spec } of all) {
      t.ok(metadata.name.length <= (kind === 'StatefulSet' ? 52 : 63), metadata.name)
      const selector = spec?.selector ?? spec?.podSelector
      if (selector === undefined) continue
      const labels = Object.entries(selector.matchLabels ?? selector)
      t.equal(pods.filter((pod) => labels.every(([key, value]) => pod.metadata.labels[key] === value)).length, 1)
    }
  }
})

test('aliases with the same name or selector are refused', async (t) => {
  const path = parentChart(t, aliases)
  await t.rejects(render({}, { path }), /both use the name ringhold; .* its own nameOverride/)
  const values = { pages: { nameOverride: 'cache' }, sessions: { fullnameOverride: 'cache' } }
  await t.rejects(render(values, { path }), /both use the label app.kubernetes.io\/name=cache/)
})
