/** Searches a hash, a set or a sorted set, and returns one page of it. Each page comes from one read of the whole key. */
import type { Cache } from '@ringhold/sdk'
import {
  type CollectionType,
  collectionTypeOf,
  nameBytesOf,
  RingholdError,
  readHashFields,
  readMembers,
} from '@ringhold/sdk/internal/protocol'
import { plural } from '../output/format.ts'
import { badEdit, type Cell, fieldCellOf, scoreCellOf, textOf } from './value-text.ts'

export const elementsPerPage = 25
/** The number of elements that the key list shows. */
const previewElements = 10

export interface PageQuery {
  /** Text that a name or a field's value must contain, in any case. A name that equals it comes first. */
  readonly search?: string
  /** The number of the page, from 0. A page beyond the end stands for the last one. */
  readonly page?: number
  readonly descending?: boolean
}

export interface ElementRow {
  /** The position in the whole collection, from 0, in the requested direction. */
  readonly rank: number
  readonly name: Cell
  /** A field's value or a member's score. A plain set has neither. */
  readonly value?: Cell | undefined
}

export interface ElementPage {
  readonly type: CollectionType['name']
  readonly size: number
  readonly matches: number
  readonly page: number
  /** The number of matches on the earlier pages. */
  readonly offset: number
  readonly rows: readonly ElementRow[]
}

type StoredElement = readonly [name: string, value?: string | Uint8Array | number]

export interface StoredElements {
  readonly type: CollectionType
  readonly elements: readonly StoredElement[]
}

/** Returns the elements of a value in their stored order, or undefined if it is not a valid collection. */
export function elementsOf(value: Uint8Array, contentType: string): StoredElements | undefined {
  const type = collectionTypeOf(contentType)
  const found = type && (type.name === 'hash' ? readHashFields(value) : readMembers(type, value))
  if (type === undefined || found === undefined) return undefined
  return {
    type,
    elements: Array.from<string | StoredElement>(found).map((each) => (typeof each === 'string' ? [each] : each)),
  }
}

/** Rejects with RINGHOLD_KEY_NOT_FOUND if the key is missing, and with RINGHOLD_BAD_REQUEST if it is no collection. */
export async function readPage(cache: Cache, key: string, query: PageQuery): Promise<ElementPage> {
  const { search = '', page: wanted = 0, descending = false } = query
  if (typeof search !== 'string') throw badEdit('"search" must be a string')
  if (!Number.isSafeInteger(wanted) || wanted < 0) throw badEdit('"page" must be an integer of at least 0')
  if (typeof descending !== 'boolean') throw badEdit('"descending" must be true or false')
  const entry = await cache.getBytes(key)
  if (entry === undefined) throw keyGone()
  const stored = elementsOf(entry.value, entry.contentType)
  if (stored === undefined) throw badEdit('the key no longer holds a hash, a set or a sorted set; reload it')
  const elements = descending ? stored.elements.toReversed() : stored.elements
  const ranks = search === '' ? [...elements.keys()] : matchingRanks(elements, search)
  const page = Math.min(wanted, Math.max(0, Math.ceil(ranks.length / elementsPerPage) - 1))
  const offset = page * elementsPerPage
  const rows = ranks.slice(offset, offset + elementsPerPage).map((rank) => rowOf(elements[rank] as StoredElement, rank))
  return { type: stored.type.name, size: elements.length, matches: ranks.length, page, offset, rows }
}

/** Returns one line with the size of a collection and its first elements. A sorted set starts with its highest score. */
export function collectionPreviewOf({ type, elements }: StoredElements): string {
  const first = type.name === 'zset' ? elements.slice(-previewElements).reverse() : elements.slice(0, previewElements)
  const shown = first.map(rowOf).map(({ name, value }) => (value ? `${name.text} = ${value.text}` : name.text))
  return `${plural(elements.length, type.name === 'hash' ? 'field' : 'member')}: ${shown.join(', ')}`
}

export function keyGone(): RingholdError {
  return new RingholdError('RINGHOLD_KEY_NOT_FOUND', { detail: 'the key no longer exists' })
}

function matchingRanks(elements: readonly StoredElement[], search: string): number[] {
  const wanted = search.toLowerCase()
  // Binary data is found both by its readable parts and by the base64 that the table shows.
  const isIn = (bytes: Buffer) => bytes.toString().toLowerCase().includes(wanted) || textOf(bytes).text.includes(search)
  const ranks: number[] = []
  for (const [rank, [name, value]] of elements.entries()) {
    const hasField = value !== undefined && typeof value !== 'number'
    if (name === search) ranks.unshift(rank)
    else if (isIn(nameBytesOf(name, 'member')) || (hasField && isIn(Buffer.from(value)))) ranks.push(rank)
  }
  return ranks
}

function rowOf([name, value]: StoredElement, rank: number): ElementRow {
  const row = { rank, name: textOf(nameBytesOf(name, 'member')) }
  if (value === undefined) return row
  return { ...row, value: typeof value === 'number' ? scoreCellOf(value) : fieldCellOf(Buffer.from(value)) }
}
