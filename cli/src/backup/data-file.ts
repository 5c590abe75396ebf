/**
 * The file of `ringhold up --data`, which carries a local fleet's entries from one run to the next.
 *
 *      start     verify FILE, start the nodes, restore, and rename FILE to FILE.restored
 *      Ctrl-C    back up to FILE, remove FILE.restored, and stop the nodes
 *
 * FILE does not exist while the fleet runs. After a crash the next run therefore starts empty, instead of bringing back
 * entries that were changed or deleted since.
 */
import { existsSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import type { Context } from '../context.ts'
import type { FleetAccess } from '../fleet/with-cache.ts'
import { renamePatiently } from '../patient-rename.ts'
import { fileFailure } from './backup-format.ts'
import type { BackupReader } from './backup-reader.ts'
import { BackupWriter, destinationOf, syncFolderOf } from './backup-writer.ts'
import { type Loaded, loadBackup, openBackup } from './load.ts'
import { type Saved, saveBackup } from './save.ts'

export class DataFile {
  readonly path: string
  /** The name that the file has after it was restored. */
  readonly #restoredPath: string
  readonly #context: Context
  readonly #backup: BackupReader | undefined
  /** Whether the fleet received every entry of the file, so that the next backup makes the file obsolete. */
  #isLoadedInFull = false

  private constructor(context: Context, path: string, backup: BackupReader | undefined) {
    this.path = path
    this.#restoredPath = `${path}.restored`
    this.#context = context
    this.#backup = backup
  }

  /** Verifies the file if it exists, and checks that a backup can be written in its place. Call `close` afterwards. */
  static async open(context: Context, file: string): Promise<DataFile> {
    if (file === '') throw new RingholdError('RINGHOLD_BAD_OPTION', { detail: '--data needs a file name' })
    const isPresent = existsSync(file)
    const path = resolve(destinationOf(file))
    new BackupWriter(path).close()
    return new DataFile(context, path, isPresent ? await openBackup(context, path) : undefined)
  }

  /**
   * The path of `FILE.restored`, if it exists. An earlier run leaves it behind if it loaded the data file but did not
   * save all entries again, for example because it crashed.
   */
  get leftOver(): string | undefined {
    return existsSync(this.#restoredPath) ? this.#restoredPath : undefined
  }

  /**
   * Loads the data file into the fleet, and renames it to `FILE.restored` so that it is not loaded twice. Returns
   * undefined if there is no file. If it rejects, the file is unchanged.
   */
  async restore(fleet: FleetAccess, signal: AbortSignal): Promise<Loaded | undefined> {
    if (this.#backup === undefined) return undefined
    const loaded = await loadBackup(this.#context, this.#backup, { fleet, signal })
    await this.close()
    rename(this.path, this.#restoredPath)
    try {
      syncFolderOf(this.path)
    } catch (error) {
      rename(this.#restoredPath, this.path)
      throw error
    }
    this.#isLoadedInFull = loaded.failed === 0 && loaded.warnings.length === 0
    return loaded
  }

  async save(fleet: FleetAccess, signal: AbortSignal): Promise<Saved> {
    const saved = await saveBackup(this.#context, this.path, { fleet, signal })
    if (this.#isLoadedInFull) rmSync(this.#restoredPath, { force: true })
    return saved
  }

  async close(): Promise<void> {
    await this.#backup?.close()
  }
}

function rename(from: string, to: string): void {
  try {
    renamePatiently(from, to)
  } catch (error) {
    throw fileFailure('rename', from, error)
  }
}
