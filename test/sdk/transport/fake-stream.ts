/** A client stream over a fake socket. It records what the client writes, and the test supplies the replies. */
import { Duplex } from 'node:stream'
import { defaultLimits, FrameReader, FrameWriter, frameOverheadBytesMax, writeHello } from '#sdk/protocol/index.js'
import { systemRuntime } from '#sdk/time/timers.js'
import type { Attempt } from '#sdk/transport/attempt.js'
import type { Connection } from '#sdk/transport/connection.js'
import { Stream } from '#sdk/transport/stream.js'

export interface FakeStreamOptions {
  readonly callsInFlight?: () => number
  /**
   * Receives the callback of each socket write, so that a test can delay or fail it. Default: writes complete
   * immediately.
   */
  readonly onWrite?: (done: (error?: Error) => void) => void
}

/** The client's hello frame, and its first `resume` frame. */
const handshakeWrites = 2

/** Returns a stream over a fake socket, with functions that inject replies and inspect what was written. */
export function fakeStream({ callsInFlight, onWrite = (done) => done() }: FakeStreamOptions) {
  const chunks: Buffer[] = []
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      // The handshake always completes immediately, because tests only examine the writes after it.
      const isHandshake = chunks.length < handshakeWrites
      chunks.push(Buffer.from(chunk))
      if (isHandshake) done()
      else onWrite(done)
    },
  })
  let gone = 0
  let listener: (chunk: Uint8Array) => void = () => {}
  const opened = {
    socket,
    head: handshake(),
    listen: (listen: typeof listener) => {
      listener = listen
    },
  }
  const stream = new Stream(
    opened,
    {
      url: 'http://n',
      limits: defaultLimits,
      inFlight: callsInFlight && {
        get calls() {
          return callsInFlight()
        },
      },
      onRing: () => {},
      onRetired: () => {
        gone++
      },
    },
    systemRuntime,
  )
  stream.begin()
  return {
    stream,
    socket,
    /** Delivers bytes to the stream as if the node had sent them. */
    receive: (chunk: Uint8Array) => listener(chunk),
    gone: () => gone,
    /** Returns the number of bytes that the stream has written. */
    written: () => chunks.reduce((sum, chunk) => sum + chunk.length, 0),
    /** Returns the number of frames in each socket write, excluding the handshake. */
    writes: () => chunks.slice(handshakeWrites).map(framesOf),
  }
}

function handshake(): Uint8Array {
  const writer = new FrameWriter()
  writeHello(writer, { limits: defaultLimits, name: 'n', ring: '' })
  return writer.take()
}

function framesOf(chunk: Uint8Array): number {
  const reader = new FrameReader({
    frameBytesMax: defaultLimits.valueBytesMax + frameOverheadBytesMax,
    fault: 'RINGHOLD_BAD_REPLY',
  })
  reader.feed(chunk)
  let frames = 0
  while (reader.next()) frames++
  return frames
}

/** Submits a get on a connection, and resolves with 'outcome' if it succeeds or with the type of its failure. */
export function answerOf(connection: Pick<Connection, 'submit'>, key: string): Promise<string> {
  return new Promise((resolve) => {
    const succeed = () => resolve('outcome')
    connection.submit({
      ...attemptOf(key),
      command: { type: 'get', cache: 'default', key },
      succeed,
      fail: ({ type }) => resolve(type),
    })
  })
}

/** Returns an `Attempt` (one try of a command) for a get that the test never answers. Its success callback throws. */
export function attemptOf(key: string): Attempt {
  return {
    command: { type: 'get', cache: 'c', key },
    isDirect: true,
    id: 0,
    sequence: 0,
    sentMs: 0,
    leftMs: 0,
    isCancelled: false,
    carrier: undefined,
    succeed: () => {
      throw new Error('unexpected reply')
    },
    fail: () => {},
  }
}
