/** The Ring view: token ownership, the route of a given key, and the most recent ring change. */

import { hash32, moves, type Ring, tokenCount } from '@ringhold/sdk/ring'
import { countText, percentText, plural } from '../../output/format.ts'
import type { FleetSnapshot } from '../fleet-snapshot.ts'
import type { LocatedKey } from '../key-location.ts'
import { nameOfText, nameText } from '../name-text.ts'
import { AddressFields } from './address-fields.ts'
import { type Component, el, field, setText } from './elements.ts'
import type { Live } from './live.ts'
import { chip, nodeName } from './node-name.ts'
import { RingCanvas } from './ring-canvas.ts'
import { StatusLine } from './status-line.ts'
import { numberColumn, Table } from './table.ts'

interface TokenShare {
  readonly name: string
  readonly tokens: number
}

const legendText =
  'Ring tokens run clockwise from the top. Each band is the share of them that one node coordinates. A pale band is a node that does not respond, and the dot marks the ring token of the key that you enter.'

/** Creates the Ring view. The page computes the ring from the member list, as every node and client does. */
export function ringView(live: Live): Component<FleetSnapshot> {
  const picture = new RingCanvas(live.colours)
  const middle = el('p', { class: 'middle', 'aria-hidden': 'true' })
  const typed = { autocomplete: 'off', spellcheck: 'false', input: () => void find() }
  const cache = el('input', { id: 'ring-cache', value: 'default', list: 'caches', ...typed })
  const input = el('input', { id: 'ring-key', placeholder: 'user:42', ...typed })
  const address = new AddressFields('ring', { cache, key: input })
  const status = new StatusLine()
  const way = el('ol', { class: 'way' })
  const outsideWay = el('ol', { class: 'way-outside' })
  const groupTitle = el('h3', { hidden: '' }, 'For Redis clients')
  const outside = el('div', { hidden: '' }, el('h3', {}, 'For the SDK, HTTP and the CLI'), outsideWay)
  const lastChange = el('p', { class: 'quiet' })
  const legend = el('ul', { 'aria-label': 'Legend of the ring' })
  let ring: Ring | undefined
  let location: LocatedKey | undefined
  let focused: string | undefined
  let silent: ReadonlySet<string> = new Set()

  const focusOn = (name: string | undefined) => {
    focused = name
    show()
  }
  const highlighter = ({ name }: TokenShare) => {
    const [focus, blur] = [() => focusOn(name), () => focusOn(undefined)]
    return el('button', { class: 'plain', focus, blur, mouseenter: focus, mouseleave: blur }, nodeName(live, name))
  }
  const shares = new Table<TokenShare>({
    label: 'Ring token ownership',
    keyOf: ({ name }) => name,
    columns: [
      { title: 'Node', value: ({ name }) => name, create: highlighter },
      numberColumn('Ring tokens', ({ tokens }) => tokens),
      numberColumn('Share', ({ tokens }) => tokens / tokenCount, percentText),
    ],
  })

  const find = () =>
    status.run('', async (signal) => {
      address.write()
      const typedKey = nameOfText(input.value)
      try {
        location = await live.locate(cache.value.trim(), typedKey, signal)
        return reasonOf(typedKey, location)
      } catch (error) {
        if (!signal.aborted) location = undefined
        throw error
      } finally {
        show()
      }
    })
  const show = () => {
    if (!ring) return
    const { key = '', group, groups } = (ring.members.length > 0 && location) || {}
    const shownGroup = groups ? group : undefined
    const token = key === '' ? undefined : ring.token(shownGroup ?? key)
    picture.emphasise({ node: focused, token, silent })
    setText(middle, token === undefined ? `${countText(tokenCount)} ring tokens` : `ring token ${countText(token)}`)
    const steps = key === '' ? [] : routeStepsOf(live, ring, key, 'key')
    groupTitle.hidden = outside.hidden = shownGroup === undefined
    way.replaceChildren(...(shownGroup === undefined ? steps : routeStepsOf(live, ring, shownGroup, 'group')))
    outsideWay.replaceChildren(...(shownGroup === undefined ? [] : steps))
  }

  return {
    element: el(
      'section',
      { class: 'ring' },
      el(
        'figure',
        {},
        el('div', { class: 'disc' }, picture.canvas, middle),
        el('figcaption', { class: 'legend' }, legend, el('p', { class: 'quiet' }, legendText)),
      ),
      el(
        'div',
        {},
        el('h2', {}, 'Locate a key'),
        el('div', { class: 'row' }, field('Cache', cache), field('Key', input)),
        status.element,
        groupTitle,
        way,
        outside,
        el('h2', {}, 'Ring token ownership'),
        shares.element,
        lastChange,
      ),
    ),
    update: (fleet) => {
      if (address.read()) void find()
      silent = new Set(fleet.nodes.filter(({ status }) => status === 'unreachable').map(({ name }) => name))
      const before = ring
      ring = live.ringOf(fleet)
      if (ring !== before) {
        picture.show(ring)
        legend.replaceChildren(...ring.members.map(({ name }) => el('li', {}, nodeName(live, name))))
        const counts = ring.tokensOf()
        shares.update(ring.members.map(({ name }) => ({ name, tokens: counts.get(name) ?? 0 })))
        picture.canvas.setAttribute(
          'aria-label',
          `Ring diagram: ${countText(tokenCount)} ring tokens on ${plural(ring.members.length, 'node')}. The table lists each node's share.`,
        )
        if (before) setText(lastChange, changeText(before, ring))
      }
      show()
    },
  }
}

/** Returns the sentences that explain why a key is not stored under the name that was typed. */
function reasonOf(typed: string, { key, group, groups }: LocatedKey): string {
  const reasons = [
    key === typed ? [] : `This key is too long, so it is stored as its start and a hash: …${nameText(key.slice(-80))}.`,
    group === undefined
      ? []
      : groups
        ? `This name stands for two separate keys. Redis clients store theirs in the group ${nameText(group)}, which the dot marks.`
        : `This page cannot see whether the cache groups by hash tag. If it does, Redis clients store this key in ${nameText(group)}.`,
  ]
  return reasons.flat().join(' ')
}

/** Returns list items that explain, step by step, how a request for the key is routed. */
function routeStepsOf(live: Live, ring: Ring, key: string, noun: 'key' | 'group'): Node[] {
  const token = ring.token(key)
  const [coordinator = '', ...replicas] = ring.owners(token)
  const hash = hash32(key, ring.seed).toString(16).padStart(8, '0')
  const step = (...children: (Node | string)[]) => el('li', {}, ...children)
  const steps = [
    step(`The ${noun} hashes to `, el('code', {}, hash), `, which maps to ring token ${countText(token)}.`),
    step(
      noun === 'key' ? 'The SDK sends requests directly to the coordinator, ' : 'Its coordinator is ',
      chip(live, coordinator),
      '.',
    ),
    step('Any other node forwards the request to ', chip(live, coordinator), ' in one hop.'),
  ]
  if (replicas.length === 0) return steps
  const copies = replicas.flatMap((name, index) => (index === 0 ? [chip(live, name)] : [' and ', chip(live, name)]))
  return [
    ...steps,
    step(
      'A write is acknowledged once it is replicated to ',
      ...copies,
      '. If the coordinator fails, a replica takes over.',
    ),
  ]
}

function changeText(before: Ring, after: Ring): string {
  const namesOf = (ring: Ring) => ring.members.map(({ name }) => name)
  const gone = namesOf(before).filter((name) => !namesOf(after).includes(name))
  const come = namesOf(after).filter((name) => !namesOf(before).includes(name))
  const moved = moves(before, after)
  const count = moved.reduce((sum, { tokens }) => sum + tokens.length, 0)
  const ready = moved.reduce(
    (sum, { to, tokens }) => sum + tokens.filter((token) => before.owners(token).includes(to ?? '')).length,
    0,
  )
  const what = [...come.map((name) => `${name} joined`), ...gone.map((name) => `${name} was removed`)].join(', ')
  const where = gone.length > 0 ? ` ${countText(ready)} of them moved to a node that was already their replica.` : ''
  return `Last change: ${what || 'weights or zones changed'}. ${countText(count)} ring tokens (${percentText(count / tokenCount)}) changed owner.${where}`
}
