/** Tests that a draft reports each use that its state does not allow, and that no buffer is lost then. */
import { isAssertionFailure } from '@ringhold/sdk/internal/protocol'
import { Draft } from '#node/replication/commands/draft.js'
import { Write } from '#node/replication/commands/in-flight-write.js'
import { LargeValue, LargeValues } from '#node/replication/commands/large-values.js'
import { heapMemory } from '#node/replication/commands/replica-logs.js'
import type { ReplicationContext } from '#node/replication/context.js'
import { Patch } from '#node/replication/patch.js'
import type { Entry } from '#node/store/store.js'
import { brokenInvariantsOf } from '#support/self-checks.ts'
import { test } from '#tap'

/** No case reaches the store. */
const context = {} as ReplicationContext

/** Writes to a draft, and returns the draft that has the write. */
function after(pending: Draft, base = pending.value): Draft {
  return Draft.with(new Write(() => {}), Patch.keeping(base), 1, pending)
}

function sent(draft: Draft): Draft {
  draft.close()
  return draft
}

function ended(draft: Draft): Draft {
  sent(draft).release()
  return draft
}

/** Returns the invariants that `use` breaks with an open draft, and the bytes that stay borrowed afterwards. */
async function resultOf(use: (open: Draft, values: LargeValues) => unknown): Promise<[string[], number]> {
  const values = new LargeValues({ context, memory: heapMemory })
  const open = Draft.with(new Write(() => {}), Patch.keeping(new LargeValue(values, 2_000)), 1, undefined)
  const broken = await brokenInvariantsOf(() => {
    try {
      use(open, values)
    } catch (error) {
      if (!isAssertionFailure(error)) throw error
    }
  })
  return [broken, values.heldBytes]
}

/** Runs `use`, and then ends the drafts, also if it throws. */
function thenEnd(use: () => unknown, first: Draft, next?: Draft): void {
  try {
    use()
  } finally {
    if (first.isOpen) first.close()
    first.release()
    if (next !== undefined) ended(next)
  }
}

test('drafts that are sent and end in order return all buffers', async (t) => {
  const chain = (first: Draft) => {
    t.equal(after(first), first, 'an open draft takes the write')
    const second = after(sent(first))
    first.release()
    t.notOk(sent(second).needsCopy, 'the second draft has the buffer of the first')
    const third = after(second)
    second.release()
    ended(third)
  }
  t.strictSame(await resultOf(chain), [[], 0])
})

const misuses: Record<string, (open: Draft, values: LargeValues) => unknown> = {
  'no write builds on a draft that has ended': (draft) => after(ended(draft)),
  'only one draft builds on a sent draft': (draft) => thenEnd(() => after(draft), draft, after(sent(draft))),
  'a patch is based on the value of the pending draft': (draft, values) =>
    thenEnd(() => after(draft, new LargeValue(values, 2_000)), draft),
  'only an open draft is sent': (draft) => ended(sent(draft)),
  'only a sent draft goes to a replica': (draft) => thenEnd(() => draft.restartChecksum(), draft),
  'a draft is stored before it ends': (draft) => ended(draft).store(context, {} as Entry),
  'a draft ends only once': (draft) => ended(draft).release(),
  'a draft is sent before it ends': (draft) => draft.release(),
  'a draft stays open until the draft before it has ended': (draft) => thenEnd(() => ended(after(sent(draft))), draft),
}
for (const [invariant, misuse] of Object.entries(misuses)) {
  test(invariant, async (t) => {
    t.strictSame(await resultOf(misuse), [[invariant], 0])
  })
}
