/**
 * Tests that the current peer handshake is compatible with nodes older than version 0.1.0. Those nodes authenticate all
 * socket writes with GMAC. The test contains an independent implementation of their handshake.
 */
import { createCipheriv, createHmac, hkdfSync, randomBytes } from 'node:crypto'
import { test } from 'tap'
import type { SessionKeys } from '#node/peers/keyring.js'
import { headersTo } from '#node/peers/replication-protocol.js'
import { keyringOf } from './peer-listener.ts'

const secret = 'the-secret-of-the-fleet'
const [protocol, knows] = ['ringhold-peer/1', 15]
const head = headersTo({ fleet: 'f', name: 'b' })
const keyring = keyringOf([secret])
const text = (bytes: Buffer) => bytes.toString('base64url')

const claimOf = (nonce: Buffer) =>
  createHmac('sha256', secret)
    .update(nonce)
    .update(JSON.stringify([protocol, head['ringhold-fleet'], head['ringhold-to'], head['ringhold-knows']]))
    .digest()

/** Derives the connecting node's key, the accepting node's key and the proof, as an older node does. */
function keysOf(nonces: Buffer[], claim: Buffer): Buffer[] {
  const bytes = Buffer.from(hkdfSync('sha256', secret, Buffer.concat(nonces), `${text(claim)} ${knows}`, 96))
  return [0, 32, 64].map((at) => bytes.subarray(at, at + 32))
}

function signed(key: Buffer, sequence: number, bytes: Buffer): Buffer {
  const [length, nonce] = [Buffer.alloc(4), Buffer.alloc(12)]
  length.writeUInt32LE(bytes.length)
  nonce.writeUInt32BE(sequence, 8)
  const cipher = createCipheriv('aes-256-gcm', key, nonce)
  cipher.setAAD(bytes)
  cipher.final()
  return Buffer.concat([length, cipher.getAuthTag(), bytes])
}

/** Returns true if each side can verify two consecutive writes from the other. */
function understands({ signer, verifier }: SessionKeys, { mine, theirs }: { mine: Buffer; theirs: Buffer }): boolean {
  return ['hello', 'again'].every((word, number) => {
    const bytes = Buffer.from(word)
    const read = Buffer.concat(verifier.verify(new Uint8Array(signed(theirs, number, bytes))))
    return read.equals(bytes) && Buffer.concat(signer.sign(bytes)).equals(signed(mine, number, bytes))
  })
}

test('a node older than version 0.1.0 can connect to a current node', async (t) => {
  const nonce = randomBytes(32)
  const claim = claimOf(nonce)
  const asked = { ...head, 'ringhold-nonce': text(nonce), 'ringhold-proof': text(claim) }
  const accepted = keyring.acceptHandshake(protocol, asked, knows)
  const otherNonce = Buffer.from(accepted?.headers['ringhold-nonce'] as string, 'base64url')
  const [theirs, mine, proof] = keysOf([nonce, otherNonce], claim) as [Buffer, Buffer, Buffer]
  t.equal(accepted?.headers['ringhold-proof'], text(proof))
  t.ok(understands(accepted?.sessionKeys as SessionKeys, { mine, theirs }))
})

test('a current node can connect to a node older than version 0.1.0', async (t) => {
  const outgoing = keyring.beginHandshake(protocol, head)
  const nonce = Buffer.from(outgoing?.headers['ringhold-nonce'] as string, 'base64url')
  const claim = claimOf(nonce)
  t.equal(outgoing?.headers['ringhold-proof'], text(claim))
  const ownNonce = randomBytes(32)
  const [mine, theirs, proof] = keysOf([nonce, ownNonce], claim) as [Buffer, Buffer, Buffer]
  const sessionKeys = outgoing?.finish({ 'ringhold-nonce': text(ownNonce), 'ringhold-proof': text(proof) }, knows)
  t.ok(understands(sessionKeys as SessionKeys, { mine, theirs }))
})
