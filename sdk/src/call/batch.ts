/**
 * Many commands as one: each is a call of its own, which goes straight to the owner of its key and is sent again by itself.
 * What begins in one turn of the event loop for one node leaves in one write. Of several writes to one key only the last is
 * sent; all of them get its result.
 */
import type { CallSettings, ManyOptions } from '../call-options.ts'
import { type Command, type OutcomeOf, RingholdError } from '../protocol/index.ts'
import { soon } from '../time/timers.ts'
import { Call, type Dependencies } from './call.ts'

/** How long a multi-key call waits when others fill the client, until it looks again. */
const roomPauseMs = 10

/** How many commands, and bytes of values, of one multi-key call are under way at a time: each has a deadline of its own from there. */
export const portionMax = 1_000
const portionBytesMax = 4_194_304

/** BatchResult is what became of each key. Order and length of `values` are those of the commands; undefined where one failed. */
export interface BatchResult<R> {
  readonly values: (R | undefined)[]
  readonly failures: Map<string, RingholdError>
}

export interface BatchOptions<C extends Command, R> extends ManyOptions {
  readonly settings: CallSettings
  /** The settings of the commands that have their own. */
  readonly ownSettings?: ReadonlyMap<C, CallSettings> | undefined
  readonly read: (outcome: OutcomeOf<C>, command: C) => R
}

/** executeMany runs commands. Rejects only where the whole call is over: aborted or closed. */
export async function executeMany<C extends Command, R>(
  dependencies: Dependencies,
  commands: readonly C[],
  options: BatchOptions<C, R>,
): Promise<BatchResult<R>> {
  const sent = commands[0]?.type === 'get' ? commands : lastOfEachKey(commands)
  const batch = new Batch(dependencies, sent, options)
  await batch.run()
  const { values, failures } = batch
  if (sent.length === commands.length) return { values, failures }
  const valueOfKey = new Map(sent.map(({ key }, index) => [key, values[index]]))
  return { values: commands.map(({ key }) => valueOfKey.get(key)), failures }
}

function lastOfEachKey<C extends Command>(commands: readonly C[]): readonly C[] {
  const last = new Map(commands.map((command) => [command.key, command]))
  return last.size === commands.length ? commands : [...last.values()]
}

class Batch<C extends Command, R> {
  readonly failures = new Map<string, RingholdError>()
  readonly #calls: readonly Call<C, R>[]
  readonly #dependencies: Dependencies
  readonly #settings: CallSettings
  readonly #ownSettings: BatchOptions<C, R>['ownSettings']
  #next = 0
  #underWay = 0
  #bytesUnderWay = 0
  readonly #onProgress: ManyOptions['onProgress']
  #isBeginning = false
  #isOver = false
  #resolve: () => void = () => {}
  #reject: (reason: unknown) => void = () => {}
  readonly #succeeded = (_value: R, call: Call<C, R>) => this.#ended(call)
  readonly #failed = (error: unknown, call: Call<C, R>) => {
    if (error instanceof RingholdError && error.code !== 'RINGHOLD_CLOSED') this.failures.set(call.command.key, error)
    else {
      this.#isOver = true
      this.#reject(error)
    }
    this.#ended(call)
  }

  constructor(
    dependencies: Dependencies,
    commands: readonly C[],
    { settings, ownSettings, read, onProgress }: BatchOptions<C, R>,
  ) {
    this.#dependencies = dependencies
    this.#settings = settings
    this.#ownSettings = ownSettings
    this.#onProgress = onProgress
    this.#calls = commands.map((command) => new Call(dependencies, command, read))
  }

  get values(): (R | undefined)[] {
    return this.#calls.map(({ value }) => value)
  }

  run(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
      void this.#begin()
    })
  }

  /** Begins what there is room for. Where there is none, the end of a call brings it here again, or time does. */
  async #begin(): Promise<void> {
    if (this.#isBeginning) return
    this.#isBeginning = true
    const { admission } = this.#dependencies
    while (this.#next < this.#calls.length && !this.#isOver) {
      const call = this.#calls[this.#next] as Call<C, R>
      const isFull = this.#underWay >= portionMax || this.#bytesUnderWay + call.bytes > portionBytesMax
      if (isFull && this.#underWay > 0) break
      if (admission.hasRoomFor(call.bytes)) {
        this.#next++
        this.#underWay++
        this.#bytesUnderWay += call.bytes
        call.begin(this.#ownSettings?.get(call.command) ?? this.#settings, this.#succeeded, this.#failed)
      } else if (this.#underWay > 0) break
      else await admission.whenIdle(roomPauseMs)
    }
    this.#isBeginning = false
    this.#endIfDone()
  }

  #ended({ bytes }: Call<C, R>): void {
    this.#underWay--
    this.#bytesUnderWay -= bytes
    this.#tellProgress()
    if (this.#isBeginning) return
    if (this.#next < this.#calls.length && !this.#isOver) void this.#begin()
    else this.#endIfDone()
  }

  #tellProgress(): void {
    const onProgress = this.#onProgress
    const total = this.#calls.length
    const done = this.#next - this.#underWay
    if (onProgress !== undefined && (done % portionMax === 0 || done === total)) soon(() => onProgress({ done, total }))
  }

  #endIfDone(): void {
    if (this.#underWay === 0 && this.#next === this.#calls.length) this.#resolve()
  }
}
