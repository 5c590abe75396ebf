import * as fc from 'fast-check'
import type { Keyring, Macs } from '#node/peers/keyring.js'
import { readSecrets, secretsMax } from '#node/peers/keyring.js'
import { headersTo } from '#node/peers/replication-protocol.js'
import { test } from '#tap'
import { holds } from '../../property.ts'
import { keyringOf } from './peer-listener.ts'

const [older, newer, foreign] = ['older-older-older', 'newer-newer-newer', 'foreign-foreign-foreign'] as const
const head = headersTo({ fleet: 'f', name: 'b' })
const capabilityBits = 15

type Changes = (headers: Record<string, string>) => void

/** Runs a handshake and returns the session keys of both sides. `inTransit` can modify the headers in transit. */
function handshake(initiator: Keyring, responder: Keyring, inTransit: { request?: Changes; response?: Changes } = {}) {
  const outgoing = initiator.beginHandshake('ringhold-peer/1', head)
  const request: Record<string, string> = { ...head, ...outgoing?.headersOf() }
  inTransit.request?.(request)
  const accepted = responder.acceptHandshake('ringhold-peer/1', request, capabilityBits)
  const answer: Record<string, string> = { ...accepted?.headers }
  inTransit.response?.(answer)
  return { initiatorKeys: outgoing?.finish(answer, capabilityBits)?.macs, responderKeys: accepted?.sessionKeys.macs }
}

function talk({ signer }: Macs, { verifier }: Macs): string {
  return Buffer.concat(verifier.verify(new Uint8Array(Buffer.concat(signer.sign(Buffer.from('hello')))))).toString()
}

test('two nodes that share a secret can communicate, whatever other secrets they have', async (t) => {
  const rows: [initiator: string[], responder: string[]][] = [
    [[older], [older]],
    [[newer, older], [older]],
    [[older], [newer, older]],
    [[newer, older], [newer]],
    [
      [foreign, newer, older],
      [older, newer],
    ],
  ]
  for (const [mine, theirs] of rows) {
    const { initiatorKeys, responderKeys } = handshake(keyringOf(mine), keyringOf(theirs))
    t.equal(talk(initiatorKeys as Macs, responderKeys as Macs), 'hello', `${mine} and ${theirs}`)
    t.equal(talk(responderKeys as Macs, initiatorKeys as Macs), 'hello')
  }
})

test('without a shared secret, neither side gets session keys', async (t) => {
  for (const responder of [keyringOf([foreign]), keyringOf([])]) {
    t.strictSame(handshake(keyringOf([newer, older]), responder), {
      initiatorKeys: undefined,
      responderKeys: undefined,
    })
  }
  t.strictSame(handshake(keyringOf([]), keyringOf([older])), { initiatorKeys: undefined, responderKeys: undefined })
})

test('no secret is ever sent', async (t) => {
  let sent = ''
  const note: Changes = (headers) => {
    sent += JSON.stringify(headers)
  }
  handshake(keyringOf([newer]), keyringOf([newer]), { request: note, response: note })
  for (const form of ['utf8', 'base64url', 'hex'] as const) t.notMatch(sent, Buffer.from(newer).toString(form))
})

test('a side that receives a modified handshake header gets no session keys', async (t) => {
  const change = fc.record({ name: fc.nat(), text: fc.string({ maxLength: 80 }), isResponse: fc.boolean() })
  const property = fc.property(change, ({ name, text, isResponse }) => {
    let isChanged = false
    const corrupt: Changes = (headers) => {
      const names = Object.keys(headers)
      const chosen = names[name % names.length] as string
      // Base64 decoding skips invalid characters, so a string that contains the original header may still decode to the
      // same bytes.
      isChanged = !text.includes(headers[chosen] as string)
      headers[chosen] = text
    }
    const { initiatorKeys, responderKeys } = handshake(keyringOf([older]), keyringOf([older]), {
      [isResponse ? 'response' : 'request']: corrupt,
    })
    return !isChanged || (initiatorKeys === undefined && (isResponse || responderKeys === undefined))
  })
  await holds(t, 'a modified header fails authentication', property)
})

test('a replayed handshake gets a proof, but the replayed data fails MAC verification', async (t) => {
  let recorded: Record<string, string> = {}
  const responder = keyringOf([older])
  const { initiatorKeys } = handshake(keyringOf([older]), responder, {
    request: (headers) => {
      recorded = { ...headers }
    },
  })
  const segment = Buffer.concat((initiatorKeys as Macs).signer.sign(Buffer.from('clear everything')))
  const again = responder.acceptHandshake('ringhold-peer/1', recorded, capabilityBits)
  t.throws(() => again?.sessionKeys.macs?.verifier.verify(new Uint8Array(segment)), { code: 'RINGHOLD_BAD_REQUEST' })
})

test('a handshake for another protocol is rejected', async (t) => {
  const outgoing = keyringOf([older]).beginHandshake('ringhold-gossip/1', head)
  t.equal(
    keyringOf([older]).acceptHandshake('ringhold-peer/1', { ...head, ...outgoing?.headersOf() }, capabilityBits),
    undefined,
  )
})

test('unauthenticated peers are reported at most once per minute, with their count', async (t) => {
  let now = 1_000
  t.intercept(performance, 'now', { value: () => now })
  const told: [number, string][] = []
  const keyring = keyringOf([older], { onUnauthenticated: (count, address) => told.push([count, address]) })
  for (let at = 0; at < 100; at++) t.equal(keyring.rejectUnauthenticated('192.0.2.7').code, 'RINGHOLD_UNAUTHORIZED')
  now += 60_000
  keyring.rejectUnauthenticated('192.0.2.8')
  t.strictSame(told, [
    [1, '192.0.2.7'],
    [100, '192.0.2.8'],
  ])
})

test('secrets are parsed from lines or comma-separated lists, and errors never contain a secret', async (t) => {
  t.strictSame(readSecrets('X', `${newer}\r\n\n ${older} \n`), [newer, older])
  t.strictSame(readSecrets('X', `${newer},${older}`), [newer, older])
  const rows: [text: string, detail: RegExp][] = [
    [' \n', /^X: no secret found/],
    ['too-short', /^X: each secret must have 16 to 1024 characters/],
    ['x'.repeat(1_025), /^X: each secret must have 16 to 1024 characters/],
    [Array.from({ length: secretsMax + 1 }, (_, at) => `${older}${at}`).join(), /^X: at most 4 secrets are allowed/],
  ]
  for (const [text, detail] of rows) {
    t.throws(() => readSecrets('X', text), { code: 'RINGHOLD_BAD_CONFIG', message: detail })
    try {
      readSecrets('X', text)
    } catch (error) {
      t.notMatch(String(error), /too-short|older/)
    }
  }
})
