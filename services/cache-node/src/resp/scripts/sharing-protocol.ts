/**
 * The wire protocol with which nodes share scripts. Requests and replies have the same form:
 *
 *      clock u53 · flushed at u53 · count u16 · wanted SHA-1 in hex … · count u16 · script …
 *      script     stamp u53 · is loaded u8 · bytes u32 · source
 *
 * A node of version 0.2.0 declines the upgrade, and so counts as a node without scripts.
 */
import {
  FrameReader,
  FrameWriter,
  frameTypes,
  type RingholdError,
  readAnswer,
  writeError,
} from '@ringhold/sdk/protocol'
import type { MessageReader, MessageWriter, Protocol } from '../../peers/protocol.ts'
import { type Script, scriptOf } from '../lua/script.ts'
import { shaChars } from '../wire/script-call.ts'
import { type CachedScript, cachedScriptBytesMax, type Stamps } from './script-cache.ts'

export interface ScriptMessage extends Stamps {
  /** The SHA-1 digests of the scripts that the sender requests. */
  readonly wanted: readonly string[]
  readonly scripts: readonly CachedScript[]
}

const messageType = 129

export const sharingProtocol: Protocol<ScriptMessage, ScriptMessage> = {
  name: 'ringhold-scripts/1',
  path: '/v1/peer/scripts',
  isSequential: false,
  isUrgent: false,
  declined: 'refused',
  // A frame must fit a full cache of `SCRIPT LOAD` scripts, a full cache of `EVAL` scripts, and their headers.
  newReader: (fault) => new ScriptReader({ frameBytesMax: 3 * cachedScriptBytesMax, fault }),
  newWriter: () => new ScriptWriter(0),
  refuse: writeError,
}

class ScriptReader extends FrameReader implements MessageReader<ScriptMessage, ScriptMessage> {
  readonly recordsRead = 0

  request(): ScriptMessage {
    if (this.type !== messageType) throw this.bad('the frame type is not a message about scripts')
    const [clock, flushedAt] = [this.#stamp(), this.#stamp()]
    const wanted = Array.from({ length: this.u16() }, () => this.latin1(shaChars))
    const scripts = Array.from({ length: this.u16() }, () => ({
      stamp: this.#stamp(),
      isLoaded: this.u8() === 1,
      script: this.#script(),
    }))
    this.done()
    return { clock, flushedAt, wanted, scripts }
  }

  reply(): ScriptMessage {
    if (this.type === frameTypes.error) throw readAnswer(this) as RingholdError
    return this.request()
  }

  #stamp(): number {
    const stamp = this.u53()
    if (Number.isNaN(stamp)) throw this.bad('the stamp of a script is not a safe integer')
    return stamp
  }

  #script(): Script {
    const source = new Uint8Array(this.view(this.u32()))
    try {
      return scriptOf(source)
    } catch {
      throw this.bad('a script is too large, or has an invalid first line')
    }
  }
}

class ScriptWriter extends FrameWriter implements MessageWriter<ScriptMessage, ScriptMessage> {
  request(id: number, { clock, flushedAt, wanted, scripts }: ScriptMessage): boolean {
    const scriptBytes = scripts.reduce((sum, { script }) => sum + 13 + script.source.length, 0)
    this.begin(messageType, id, 0, 20 + shaChars * wanted.length + scriptBytes)
    this.u53(clock)
    this.u53(flushedAt)
    this.u16(wanted.length)
    for (const sha of wanted) this.latin1(sha)
    this.u16(scripts.length)
    for (const { stamp, isLoaded, script } of scripts) {
      this.u53(stamp)
      this.u8(Number(isLoaded))
      this.u32(script.source.length)
      this.raw(script.source)
    }
    this.end()
    return true
  }

  reply(id: number, message: ScriptMessage): boolean {
    return this.request(id, message)
  }
}
