/**
 * Reads and verifies a backup file in bounded memory. The file stays open between verification and loading, so both
 * passes see the same data even if a newer backup replaces the file meanwhile.
 */
import { isUtf8 } from 'node:buffer'
import { createHash } from 'node:crypto'
import { type FileHandle, open, stat } from 'node:fs/promises'
import { pipeline, Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { RingholdError } from '@ringhold/sdk/internal/protocol'
import {
  type BackupEntry,
  type BackupHeader,
  fieldsOf,
  fileFailure,
  formatName,
  formatVersion,
  isGzip,
  lineBytesMax,
  parseEntry,
  parseVerifiedEntry,
} from './backup-format.ts'

const chunkBytes = 65_536
const newline = 0x0a

export interface OpenOptions {
  readonly signal?: AbortSignal | undefined
  /** Called during verification with the number of bytes read so far, and the size of the file. */
  readonly onProgress?: (bytes: number, fileBytes: number) => void
}

export class BackupReader {
  /** The number of entries of each cache in the file. */
  readonly caches = new Map<string, number>()
  readonly path: string
  readonly #file: FileHandle
  #header: BackupHeader | undefined
  #position = 0
  #isVerified = false

  private constructor(path: string, file: FileHandle) {
    this.path = path
    this.#file = file
  }

  /** Opens a file and verifies all of it. Rejects with RINGHOLD_FILE_FAILED or RINGHOLD_BAD_BACKUP. */
  static async open(path: string, { signal, onProgress }: OpenOptions = {}): Promise<BackupReader> {
    let reader: BackupReader | undefined
    try {
      const status = await stat(path)
      if (!status.isFile()) throw new Error('it is not a regular file, and a backup has to be read twice')
      reader = new BackupReader(path, await open(path))
      for await (const entries of reader.batches()) {
        signal?.throwIfAborted()
        for (const { cache } of entries) reader.caches.set(cache, (reader.caches.get(cache) ?? 0) + 1)
        onProgress?.(reader.#position, status.size)
      }
      reader.#isVerified = true
      return reader
    } catch (error) {
      await reader?.close()
      throw signal?.aborted ? signal.reason : fileFailure('read', path, error)
    }
  }

  get header(): BackupHeader {
    return this.#header as BackupHeader
  }

  /**
   * Yields the entries from the start of the file, in batches. At the end, it checks them against the entry count and
   * checksum in the file's last line.
   */
  async *batches(): AsyncGenerator<BackupEntry[]> {
    const hash = createHash('sha256')
    let lines = 0
    // The most recently read line. It is not parsed yet, because the file's last line is a checksum and not an entry.
    let held: Buffer | undefined
    for await (const block of this.#blocks()) {
      const lastAt = block.length < 2 ? 0 : block.lastIndexOf(newline, -2) + 1
      const entries: BackupEntry[] = []
      for (const part of [held, block.subarray(0, lastAt)]) {
        if (part === undefined || part.length === 0) continue
        hash.update(part)
        for (const line of part.toString('utf8', 0, part.length - 1).split('\n')) {
          if (++lines === 1) this.#header = this.#parseHeader(line)
          else entries.push(this.#parseEntry(line, lines))
        }
        if (!isUtf8(part)) throw this.#bad(`is damaged: its first ${lines} lines are not all valid UTF-8`)
      }
      held = block.subarray(lastAt)
      yield entries
    }
    if (held === undefined) throw this.#bad('is empty')
    if (lines === 0) this.#parseHeader(held.toString())
    const { entries, sha256 } = fieldsOf(held.toString())
    if (typeof sha256 !== 'string') throw this.#bad('is incomplete: its last line is not a trailer')
    if (entries !== lines - 1)
      throw this.#bad(`is damaged: it has ${lines - 1} entries, but its trailer says ${entries}`)
    if (sha256 !== hash.digest('hex')) throw this.#bad('is damaged: its content does not match its checksum')
  }

  close(): Promise<void> {
    return this.#file.close()
  }

  /** Yields the uncompressed content in blocks of whole lines. Only the last block can lack a final line break. */
  async *#blocks(): AsyncGenerator<Buffer> {
    let parts: Buffer[] = []
    let bytes = 0
    let isFirstLine = true
    for await (const chunk of this.#content()) {
      const end = chunk.lastIndexOf(newline) + 1
      bytes += end === 0 ? chunk.length : chunk.indexOf(newline)
      if (bytes > lineBytesMax)
        throw this.#bad(
          `${isFirstLine ? 'is not a Ringhold backup' : 'is damaged'}: a line exceeds ${lineBytesMax} bytes`,
        )
      if (end === 0) {
        parts.push(chunk)
        continue
      }
      const block = Buffer.concat([...parts, chunk.subarray(0, end)])
      parts = [chunk.subarray(end)]
      bytes = chunk.length - end
      isFirstLine = false
      yield block
    }
    if (bytes > 0) yield Buffer.concat(parts)
  }

  /** Yields the uncompressed content. A file that was unpacked with `gunzip` is read as it is. */
  async *#content(): AsyncGenerator<Buffer> {
    try {
      const { buffer: start } = await this.#file.read(Buffer.alloc(2), 0, 2, 0)
      if (!isGzip(start)) return yield* this.#chunks()
      const compressed = Readable.from(this.#chunks(), { objectMode: false })
      // The callback ignores errors, because iterating over the stream throws them too.
      yield* pipeline(compressed, createGunzip({ chunkSize: chunkBytes }), () => undefined)
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      if (code === 'Z_BUF_ERROR') throw this.#bad('is incomplete: the compressed data ends too early')
      if (code?.startsWith('Z_')) throw this.#bad(`is damaged: it cannot be decompressed (${message})`)
      throw fileFailure('read', this.path, error)
    }
  }

  async *#chunks(): AsyncGenerator<Buffer> {
    for (this.#position = 0; ;) {
      const { buffer, bytesRead } = await this.#file.read(Buffer.allocUnsafe(chunkBytes), 0, chunkBytes, this.#position)
      if (bytesRead === 0) return
      this.#position += bytesRead
      yield buffer.subarray(0, bytesRead)
    }
  }

  #parseHeader(line: string): BackupHeader {
    const { format, version, createdAt, fleet, key } = fieldsOf(line.trim())
    // Detect a byte-order mark or UTF-16, which Windows tools introduce when they copy or redirect an uncompressed
    // backup as text.
    if (line.replaceAll('\0', '').includes(`"${formatName}"`) && /^\ufeff|\0|\r/.test(line))
      throw this.#bad('was converted as text (line endings, byte-order mark or UTF-16), so it cannot be verified')
    if (format !== formatName) {
      const hint = key === undefined ? '' : '; it looks like a dump, which `ringhold restore < FILE` reads from stdin'
      throw this.#bad(`is not a Ringhold backup${hint}`)
    }
    if (version !== formatVersion)
      throw this.#bad(`has format version ${JSON.stringify(version)}, but this Ringhold reads version ${formatVersion}`)
    if (typeof createdAt !== 'string' || Number.isNaN(Date.parse(createdAt)) || typeof fleet !== 'string')
      throw this.#bad('is damaged: its header lacks a valid `createdAt` or `fleet`')
    return { createdAt: new Date(createdAt).toISOString(), fleet }
  }

  #parseEntry(line: string, number: number): BackupEntry {
    try {
      return this.#isVerified ? parseVerifiedEntry(line) : parseEntry(line)
    } catch (error) {
      if (!(error instanceof RingholdError)) throw this.#bad('was changed while it was being restored')
      if ('sha256' in fieldsOf(line)) throw this.#bad(`is damaged: more lines follow its trailer in line ${number}`)
      throw this.#bad(`is damaged in line ${number}: ${error.facts.detail}`)
    }
  }

  #bad(problem: string): RingholdError {
    return new RingholdError('RINGHOLD_BAD_BACKUP', { detail: `${JSON.stringify(this.path)} ${problem}` })
  }
}
