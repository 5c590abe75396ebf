/** Describes where each node takes its settings from and how to change them, for the CLI and the console. */

/** The fields of a node's statistics that describe its settings. */
export interface SettingsStats {
  readonly node: string
  readonly memoryBytesMax: number
  /** Present if the node reloads its per-cache settings from a file. */
  readonly cachesFile?: { readonly refusal?: string }
}

export interface NodeSettingsState {
  readonly node: string
  readonly memoryBytesMax: number
  /** Whether the file in RINGHOLD_CACHES is in use, was refused, or the node watches no such file. */
  readonly cachesFile: 'applied' | 'refused' | 'none'
}

/** A reason for which nodes refused their changed caches file. The text quotes the file, so it is untrusted. */
export interface SettingsRefusal {
  readonly nodes: readonly string[]
  readonly text: string
  readonly advice: string
}

export interface FleetSettings {
  readonly nodes: readonly NodeSettingsState[]
  readonly refusals: readonly SettingsRefusal[]
  /** How to change a cache's settings in this fleet. */
  readonly advice: string
}

export function fleetSettingsOf(stats: readonly SettingsStats[]): FleetSettings {
  const reasons = new Set(stats.flatMap(({ cachesFile }) => cachesFile?.refusal ?? []))
  return {
    nodes: stats.map(({ node, memoryBytesMax, cachesFile }) => ({
      node,
      memoryBytesMax,
      cachesFile: cachesFile === undefined ? 'none' : cachesFile.refusal === undefined ? 'applied' : 'refused',
    })),
    refusals: [...reasons].map((reason) => {
      const nodes = stats.filter(({ cachesFile }) => cachesFile?.refusal === reason).map(({ node }) => node)
      return {
        nodes,
        text: `${nodes.join(', ')} refused the changed caches file: ${reason}`,
        advice: 'Correct the file. Until then, the previous settings stay in use, and a node that stops cannot start.',
      }
    }),
    advice: stats.every(({ cachesFile }) => cachesFile !== undefined)
      ? "To change a cache's settings, edit the file in RINGHOLD_CACHES. The nodes reload it within seconds."
      : "To change a cache's settings, restart the nodes one at a time with RINGHOLD_CACHES set to the path of a JSON file. Later edits of that file need no restart.",
  }
}
