/** Copies the recipes of docs/adapters.md and examples/recipes into a test's project. */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { root } from '../lockfiles/projects.ts'

/** Writes the code block that starts with the comment `// PATH` to that path below a folder. */
export function writePrintedFile(folder: string, path: string): void {
  const blocks = readFileSync(join(root, 'docs/adapters.md'), 'utf8').match(/(?<=^```[jt]s\n).*?(?=^```$)/gms)
  const code = blocks?.find((block) => block.startsWith(`// ${path}\n`))
  if (code === undefined) throw new Error(`docs/adapters.md has no code block that starts with "// ${path}"`)
  mkdirSync(dirname(join(folder, path)), { recursive: true })
  writeFileSync(join(folder, path), code)
}

/** Copies a file of examples/recipes to a path below a folder. */
export function copyRecipe(recipe: string, folder: string, path = recipe): void {
  cpSync(join(root, 'examples/recipes', recipe), join(folder, path))
}
