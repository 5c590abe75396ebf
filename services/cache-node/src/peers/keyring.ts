/**
 * The secrets of a fleet, and how two nodes prove to each other that they have one. No secret is ever sent.
 *
 *      who asks                                              who answers
 *      nonce, an HMAC of nonce and request             ─►    has a secret that gives one of these codes? That one it is
 *        with each of its secrets
 *      is the proof right? Then it asks, sealed        ◄─    nonce, proof
 *
 * Both derive from the secret and the two nonces (HKDF) a key for each direction of this one connection, and the proof. Who
 * repeats the request of another gets a proof, and no further: the first thing that it asks has to be sealed (seal.ts).
 *
 * With several secrets a fleet changes them node by node. Newest first: of those that both know, the newest is used.
 *
 * How a nonce ends says whether its node has a code of its own for short writes. All proofs are over both nonces, so nobody on
 * the way can talk two nodes out of it.
 */
import { createHmac, createSecretKey, hkdfSync, type KeyObject, randomBytes, timingSafeEqual } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import type { TlsOptions } from '@ringhold/sdk/lane'
import { RingholdError } from '@ringhold/sdk/protocol'
import type { Certificates } from '../config/certificates.ts'
import { Sealer, type SealKeys, Unsealer } from './seal.ts'
import { secretsMax } from './secrets.ts'

const hash = 'sha256'
const keyBytes = 32
/** Older releases have random bytes in this place. */
const shortCodesMark = Buffer.from('+short/1')
const nonceHeader = 'ringhold-nonce'
const proofHeader = 'ringhold-proof'
/** What of the head of an upgrade both sides must have seen alike. */
const boundHeaders = ['ringhold-fleet', 'ringhold-to', 'ringhold-knows'] as const

type Headers = Readonly<Record<string, string>>

/** Bond is what two nodes have agreed on for one connection. */
export interface Bond {
  readonly secret: Secret
  readonly sealer: Sealer
  readonly unsealer: Unsealer
}

/** Secret is one secret of the fleet. */
type Secret = KeyObject

/** Greeting is the asking side of a handshake. */
export interface Greeting {
  /** For the request. */
  readonly headers: Headers
  /** bond checks the answer; undefined: it does not prove anything. `knows` is what the answer says the other side knows. */
  readonly bond: (headers: IncomingHttpHeaders, knows: number) => Bond | undefined
}

/** Welcome is the answering side of one. */
export interface Welcomed {
  readonly headers: Headers
  readonly bond: Bond
}

export interface KeyringOptions {
  /** Newest first. None: nobody proves anything. */
  readonly secrets: readonly string[]
  /** Whether nodes that cannot prove themselves are taken all the same. */
  readonly isInsecure: boolean
  /** What connections over TLS are made with. Default: there are none. */
  readonly certificates?: Certificates | undefined
  /** Called once a minute at most, with how many strangers there were since, and the address of the last one. */
  readonly onStrangers: (count: number, address: string) => void
}

/** Strangers may come as often as they like; the log is for others too. */
const strangersGapMs = 60_000

export class Keyring {
  readonly #options: KeyringOptions
  #secrets: readonly Secret[] = []
  readonly #onReplaced: (() => void)[] = []
  #strangers = 0
  #toldAt = Number.NEGATIVE_INFINITY

  constructor(options: KeyringOptions) {
    this.#options = options
    this.replace(options.secrets)
  }

  /**
   * tls is what a connection over TLS is made with. The fleet has an authority of its own: whoever has a certificate of it is
   * a node, whatever its address is. Without one, a node must have a certificate for the name at which it is reached.
   */
  get tls(): TlsOptions | undefined {
    const options = this.#options.certificates?.options
    return options?.ca === undefined ? options : { ...options, checkServerIdentity: () => undefined }
  }

  /** replace has other secrets from now on. */
  replace(secrets: readonly string[]): void {
    this.#secrets = secrets.map((secret) => createSecretKey(Buffer.from(secret)))
    for (const replaced of this.#onReplaced) replaced()
  }

  /** onReplaced has `replaced` called whenever there are other secrets. */
  onReplaced(replaced: () => void): void {
    this.#onReplaced.push(replaced)
  }

  /** isNewest tells whether a connection with this bond, or without one, is as well protected as one can be. */
  isNewest(bond: Bond | undefined): boolean {
    const [newest] = this.#secrets
    return newest === undefined || bond?.secret.equals(newest) === true
  }

  /** knows tells whether the secret of a bond is still one of the fleet. */
  knows({ secret }: Bond): boolean {
    return this.#secrets.some((known) => known.equals(secret))
  }

  /** isEmpty tells whether there is no secret. */
  get isEmpty(): boolean {
    return this.#secrets.length === 0
  }

  /** takesStrangers tells whether nodes that prove nothing are taken. */
  get takesStrangers(): boolean {
    return this.#options.isInsecure || this.isEmpty
  }

  /** stranger is the error for whoever should have proved itself, at this address. */
  stranger(address = 'unknown'): RingholdError {
    this.#strangers++
    const now = performance.now()
    if (now - this.#toldAt >= strangersGapMs) {
      this.#options.onStrangers(this.#strangers, address)
      this.#toldAt = now
      this.#strangers = 0
    }
    return new RingholdError('RINGHOLD_UNAUTHORIZED', { detail: 'only nodes with a secret of this fleet are peers' })
  }

  /** greet begins a connection for `protocol`, whose request has these headers; undefined: there is nothing to prove. */
  greet(protocol: string, headers: Headers): Greeting | undefined {
    const secrets = this.#secrets
    if (this.isEmpty) return undefined
    const nonce = newNonce()
    const claims = secrets.map((secret) => claimOf(secret, nonce, protocol, headers))
    return {
      headers: { [nonceHeader]: textOf(nonce), [proofHeader]: claims.map(textOf).join() },
      bond: (answer, knows) => {
        const [otherNonce, proof] = [bytesOf(answer[nonceHeader]), bytesOf(answer[proofHeader])]
        for (const [at, secret] of secrets.entries()) {
          const keys = keysOf(secret, [nonce, otherNonce], `${textOf(claims[at] as Buffer)} ${knows}`)
          if (!isSame(keys.proof, proof)) continue
          const [sealer, unsealer] = [new Sealer(keys.ofAsker), new Unsealer(keys.ofAnswerer, 'RINGHOLD_BAD_REPLY')]
          return { secret, sealer, unsealer }
        }
        return undefined
      },
    }
  }

  /** welcome answers the request of a peer; undefined: it has none of our secrets. `knows` is what the answer says we know. */
  welcome(protocol: string, headers: IncomingHttpHeaders, knows: number): Welcomed | undefined {
    const nonce = bytesOf(headers[nonceHeader])
    if (nonce.length !== keyBytes) return undefined
    const claims = String(headers[proofHeader]).split(',', secretsMax).map(bytesOf)
    for (const secret of this.#secrets) {
      const claim = claimOf(secret, nonce, protocol, headers)
      if (!claims.some((other) => isSame(claim, other))) continue
      const ownNonce = newNonce()
      const keys = keysOf(secret, [nonce, ownNonce], `${textOf(claim)} ${knows}`)
      return {
        headers: { [nonceHeader]: textOf(ownNonce), [proofHeader]: textOf(keys.proof) },
        bond: {
          secret,
          sealer: new Sealer(keys.ofAnswerer),
          unsealer: new Unsealer(keys.ofAsker, 'RINGHOLD_BAD_REQUEST'),
        },
      }
    }
    return undefined
  }
}

function claimOf(secret: Secret, nonce: Buffer, protocol: string, headers: IncomingHttpHeaders): Buffer {
  const head = JSON.stringify([protocol, ...boundHeaders.map((name) => headers[name] ?? '')])
  return createHmac(hash, secret).update(nonce).update(head).digest()
}

interface Keys {
  readonly ofAsker: SealKeys
  readonly ofAnswerer: SealKeys
  readonly proof: Buffer
}

function keysOf(secret: Secret, nonces: readonly [Buffer, Buffer], info: string): Keys {
  const bytes = Buffer.from(hkdfSync(hash, secret, Buffer.concat(nonces), info, 5 * keyBytes))
  const part = (at: number) => bytes.subarray(at * keyBytes, (at + 1) * keyBytes)
  const haveShortCodes = nonces.every((nonce) => nonce.subarray(-shortCodesMark.length).equals(shortCodesMark))
  const sealKeys = (long: number, short: number): SealKeys => ({
    long: createSecretKey(part(long)),
    short: haveShortCodes ? part(short) : undefined,
  })
  return { ofAsker: sealKeys(0, 3), ofAnswerer: sealKeys(1, 4), proof: part(2) }
}

function newNonce(): Buffer {
  return Buffer.concat([randomBytes(keyBytes - shortCodesMark.length), shortCodesMark])
}

function isSame(a: Buffer, b: Buffer): boolean {
  return a.length === b.length && timingSafeEqual(a, b)
}

function textOf(bytes: Buffer): string {
  return bytes.toString('base64url')
}

function bytesOf(text: string | string[] | undefined): Buffer {
  return Buffer.from(String(text ?? ''), 'base64url')
}
