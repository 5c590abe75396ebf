/** The memory and the weight of the soak test's nodes. */

/** The second node has too much memory for its weight, and the third too little. */
const unequalSizes = [
  { factor: 1, weight: 1 },
  { factor: 2, weight: 1 },
  { factor: 1.5, weight: 2 },
]

export interface SizeOptions {
  /** The memory of the smallest node. */
  readonly memoryBytes: number
  readonly isUnequal?: boolean
}

export function nodeSizeOf({ memoryBytes, isUnequal }: SizeOptions, index: number): { bytes: number; weight: number } {
  const { factor = 1, weight = 1 } = (isUnequal ? unequalSizes[index] : undefined) ?? {}
  return { bytes: Math.round(memoryBytes * factor), weight }
}
