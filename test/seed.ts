/** The seed of every property and random test. It is the same in every run, unless the variable SEED sets another. */
export const seed = seedOf(process.env.SEED)

export function seedOf(text: string | undefined): number {
  if (text === undefined || text === '') return 1
  if (!/^\d{1,9}$/.test(text)) throw new TypeError(`SEED must be an integer of at most 9 digits, but is "${text}"`)
  return Number(text)
}
