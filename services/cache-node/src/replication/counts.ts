import { violated } from '@ringhold/sdk/internal/protocol'

/**
 * Subtracts from a count of things in use, or adds if `by` is negative. Returning more than was taken is a bug, which is
 * reported without throwing. The count then stops at 0, because a negative or wrapped count would block later commands.
 */
export function reduced(count: number, by: number, counted: string): number {
  if (count < by) violated(`the count of ${counted} is not negative`)
  return Math.max(0, count - by)
}
