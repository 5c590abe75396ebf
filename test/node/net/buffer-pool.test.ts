import fc from 'fast-check'
import { test } from 'tap'
import { BufferPool, type PoolUser } from '#node/net/buffer-pool.js'
import { holds } from '../../property.ts'

const kib = 1_024

/** A pool user that records the notifications it receives. */
class Guest implements PoolUser {
  /** The number of bytes that the user requests. `piece` is the buffer that it holds. */
  wanted = 0
  piece: Uint8Array | undefined
  isTold = false
  isEvicted = false
  readonly onAvailable = () => {
    this.isTold = true
  }
  readonly evicted = () => {
    this.isEvicted = true
  }
}

test('buffers stay within the pool and never overlap, and the newest waiting user is served first', async (t) => {
  const step = fc.tuple(fc.constantFrom('ask', 'give', 'leave'), fc.nat(7), fc.integer({ min: 1, max: 100 * kib }))
  const property = fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
    const room = new BufferPool({ bytes: 100 * kib, spareBytes: 10 * kib, idleTicksMax: 8 })
    const guests = Array.from({ length: 8 }, () => new Guest())
    const queue: Guest[] = []
    for (const [what, number, bytes] of steps) {
      const guest = guests[number] as Guest
      if (what === 'give' && guest.piece !== undefined) giveBack(room, guest)
      else if (what === 'leave' && queue.includes(guest)) {
        queue.splice(queue.indexOf(guest), 1)
        room.leave(guest)
      } else if (what === 'ask' && guest.piece === undefined && !queue.includes(guest)) {
        guest.wanted = bytes
        if (!ask(room, guest)) queue.push(guest)
      }
      // A notified user borrows at once. Only the newest waiting user may be notified.
      for (
        let told = guests.find(({ isTold }) => isTold);
        told !== undefined;
        told = guests.find((each) => each.isTold)
      ) {
        told.isTold = false
        if (told !== queue.at(-1) || !ask(room, told)) return false
        queue.pop()
      }
      if (room.waiting !== queue.length || !isSound(room, guests)) return false
    }
    // Returning all buffers lets every waiting user proceed, so there is no deadlock.
    for (let rounds = 0; rounds < 100 && room.borrowedBytes + queue.length > 0; rounds++) {
      for (const guest of guests) if (guest.piece !== undefined) giveBack(room, guest)
      while (queue.at(-1)?.isTold) {
        const newest = queue.pop() as Guest
        newest.isTold = false
        if (!ask(room, newest)) return false
      }
    }
    return room.borrowedBytes === 0 && room.waiting === 0
  })
  holds(t, 'a pool under any interleaving', property)
})

test('reserved capacity goes to new arrivals, and waiting users are served newest first', async (t) => {
  const room = new BufferPool({ bytes: 100 * kib, spareBytes: 20 * kib, idleTicksMax: 8 })
  const [first, second, oldest, newest, fresh] = [new Guest(), new Guest(), new Guest(), new Guest(), new Guest()]
  const pieces = [first, second].map((guest) => room.take(48 * kib, guest) as Uint8Array)
  for (const guest of [oldest, newest]) t.equal(room.take(48 * kib, guest), undefined)
  room.give(pieces[0] as Uint8Array)
  t.notOk(oldest.isTold || newest.isTold, 'serving a waiting user would use the reserve')
  const piece = room.take(48 * kib, fresh) as Uint8Array
  t.ok(piece)
  room.give(pieces[1] as Uint8Array)
  room.give(piece)
  t.ok(newest.isTold)
  t.notOk(oldest.isTold)
})

test('a stalled borrower is evicted only when other users wait', async (t) => {
  const room = new BufferPool({ bytes: 100 * kib, idleTicksMax: 8 })
  const [idle, busy, other] = [new Guest(), new Guest(), new Guest()]
  const piece = room.take(48 * kib, idle) as Uint8Array
  const used = room.take(52 * kib, busy) as Uint8Array
  const look = (times: number): void => {
    for (let at = 0; at < times; at++) {
      room.progress(used)
      room.tick()
    }
  }
  look(100)
  t.notOk(idle.isEvicted, 'no user is waiting')
  room.progress(piece)
  room.take(1, other)
  look(5)
  t.notOk(idle.isEvicted)
  look(1)
  t.ok(idle.isEvicted)
  t.notOk(busy.isEvicted)
  room.give(piece)
  t.ok(other.isTold)
})

test('the more users wait, the sooner a stalled borrower is evicted', async (t) => {
  const looksWith = (waiting: number): number => {
    const room = new BufferPool({ bytes: 100 * kib, idleTicksMax: 8 })
    const holder = new Guest()
    room.take(100 * kib, holder)
    for (let at = 0; at < waiting; at++) room.take(1, new Guest())
    let looks = 0
    for (; !holder.isEvicted; looks++) room.tick()
    return looks
  }
  t.strictSame([1, 3, 1_000].map(looksWith), [5, 3, 3])
})

test('borrowing an invalid size, or returning a buffer that is not borrowed, throws a TypeError', async (t) => {
  const room = new BufferPool({ bytes: 100 * kib, idleTicksMax: 8 })
  const guest = new Guest()
  for (const bytes of [0, -1, Number.NaN, 100 * kib + 1]) t.throws(() => room.take(bytes, guest), TypeError)
  const piece = room.take(10, guest) as Uint8Array
  room.give(piece)
  t.throws(() => room.give(piece), TypeError)
  t.throws(() => room.give(new Uint8Array(1)), TypeError)
})

function ask(room: BufferPool, guest: Guest): boolean {
  guest.piece = room.take(guest.wanted, guest)
  return guest.piece !== undefined
}

function giveBack(room: BufferPool, guest: Guest): void {
  room.give(guest.piece as Uint8Array)
  guest.piece = undefined
}

function isSound(room: BufferPool, guests: readonly Guest[]): boolean {
  const pieces = guests.flatMap(({ piece }) => piece ?? []).sort((a, b) => a.byteOffset - b.byteOffset)
  const areApart = pieces.every(({ byteOffset }, index) => {
    const before = pieces[index - 1]
    return before === undefined || before.byteOffset + before.length <= byteOffset
  })
  return areApart && room.borrowedBytes <= room.bytes
}
