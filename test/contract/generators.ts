/**
 * Installs the client generators in their locked versions. Each function of `generators` makes a client in a folder, as
 * README.md says, and compiles its program from clients/.
 */
import { execFile } from 'node:child_process'
import { chmodSync, cpSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { requirePrograms } from '#support/programs.ts'
import { installerEnv, npmInstall, pipInstall } from '../lockfiles/install.ts'
import { oapiCodegenModules, root } from '../lockfiles/projects.ts'

/** Runs a compiled program, and returns its output. */
export type Program = (...args: string[]) => Promise<string>

const versions = JSON.parse(readFileSync(join(root, 'test/lockfiles/programs.json'), 'utf8'))
const dependencyPlugin = 'org.apache.maven.plugins:maven-dependency-plugin:3.8.1'

/** Each function takes an empty folder and the path of an OpenAPI document. */
export const generators = {
  'openapi-fetch': async (folder, document) => {
    await npmInstall('contract', folder, [])
    await run(folder, 'node_modules/.bin/openapi-typescript', document, '-o', 'schema.d.ts')
    return compileTypeScript(folder, 'openapi-fetch')
  },
  'typescript-fetch': async (folder, document, ...compilerOptions) => {
    await npmInstall('contract', folder, [])
    await generate(folder, document, 'typescript-fetch', 'importFileExtension=.js')
    return compileTypeScript(folder, 'typescript-fetch', ...compilerOptions)
  },
  python: async (folder, document) => {
    await pipInstall('contract', folder)
    await run(folder, 'venv/bin/openapi-python-client', 'generate', '--path', document, '--meta', 'none')
    copyProgram('scenario.py', folder)
    return (...args) => run(folder, 'venv/bin/python', 'scenario.py', ...args)
  },
  'openapi-generator-python': async (folder, document) => {
    await pipInstall('contract', folder)
    await generate(folder, document, 'python', 'disallowAdditionalPropertiesIfNotPresent=false')
    copyProgram('openapi_generator.py', join(folder, 'client'))
    return (...args) => run(folder, 'venv/bin/python', 'client/openapi_generator.py', ...args)
  },
  go: async (folder, document) => {
    await generate(folder, document, 'go', 'disallowAdditionalPropertiesIfNotPresent=false')
    copyProgram('scenario.go', join(folder, 'client/scenario'))
    // The generated go.mod and go.sum lock the client's dependencies.
    await run(folder, await installGo(folder), 'build', '-C', 'client', '-trimpath', '-o', '../scenario', './scenario')
    return (...args) => run(folder, './scenario', ...args)
  },
  'oapi-codegen': async (folder, document) => {
    const [go, module] = [await installGo(folder), join(folder, 'client')]
    copyProgram('oapi-codegen.go', module)
    mkdirSync(join(module, 'api'))
    const runtime = `${oapiCodegenModules['oapi-codegen-runtime']} v${versions['oapi-codegen-runtime']}`
    writeFileSync(join(module, 'go.mod'), `module scenario\ngo ${versions.go}\nrequire ${runtime}\n`)
    const generator = `${oapiCodegenModules['oapi-codegen']}/cmd/oapi-codegen@v${versions['oapi-codegen']}`
    const options = ['-generate', 'types,client', '-package', 'api', '-o', 'api/client.go']
    await run(folder, go, 'run', '-C', 'client', '-trimpath', generator, ...options, document)
    await run(folder, go, 'build', '-C', 'client', '-mod=mod', '-trimpath', '-o', '../scenario')
    return (...args) => run(folder, './scenario', ...args)
  },
  java: async (folder, document) => {
    await generate(folder, document, 'java', 'disallowAdditionalPropertiesIfNotPresent=false')
    copyProgram('Scenario.java', folder)
    // The generated pom.xml has an exact version for each of the client's dependencies.
    await maven(join(folder, 'client'), 'copy-dependencies', '-DincludeScope=compile', '-DoutputDirectory=../jars')
    const classes = ['-cp', ['classes', 'jars/*'].join(delimiter)]
    await run(folder, 'javac', ...classes, '-sourcepath', 'client/src/main/java', '-d', 'classes', 'Scenario.java')
    return (...args) => run(folder, 'java', ...classes, `-Djava.io.tmpdir=${folder}`, 'Scenario', ...args)
  },
} satisfies Record<string, (folder: string, document: string, ...options: string[]) => Promise<Program>>

/** Runs openapi-generator, which writes the client to the subfolder `client`. */
async function generate(folder: string, document: string, generator: string, properties: string): Promise<void> {
  requirePrograms('javac', 'mvn')
  const version = versions['openapi-generator']
  await maven(folder, 'copy', `-Dartifact=org.openapitools:openapi-generator-cli:${version}`, '-DoutputDirectory=.')
  const java = ['-XX:TieredStopAtLevel=1', '-jar', `openapi-generator-cli-${version}.jar`]
  await run(folder, 'java', ...java, 'generate', '-i', document, '-g', generator, '-o', 'client', '-p', properties)
}

function maven(folder: string, goal: string, ...args: string[]): Promise<string> {
  return run(folder, 'mvn', '--batch-mode', '--quiet', `${dependencyPlugin}:${goal}`, ...args)
}

/**
 * Unpacks the locked version of Go from its module, and returns the path of its `go`. Debian 12's Go is too old for the
 * generated client, and also too old to switch toolchains by itself.
 */
async function installGo(folder: string): Promise<string> {
  requirePrograms('go')
  const platform = (await run(folder, 'go', 'env', 'GOHOSTOS', 'GOHOSTARCH')).trim().replace('\n', '-')
  const module = `golang.org/toolchain@v0.0.1-go${versions.go}.${platform}`
  await run(folder, 'jar', 'xf', JSON.parse(await run(folder, 'go', 'mod', 'download', '-json', module)).Zip)
  const goRoot = join(folder, module)
  // A module can hold neither executable files nor the go.mod of another module.
  for (const tools of ['bin', `pkg/tool/${platform.replace('-', '_')}`])
    for (const name of readdirSync(join(goRoot, tools))) chmodSync(join(goRoot, tools, name), 0o755)
  renameSync(join(goRoot, 'src/_go.mod'), join(goRoot, 'src/go.mod'))
  return join(goRoot, 'bin/go')
}

async function compileTypeScript(folder: string, name: string, ...options: string[]): Promise<Program> {
  copyProgram(`${name}.mts`, folder)
  const settings = ['--strict', '--skipLibCheck', '--module', 'nodenext', '--target', 'es2022', ...options]
  await run(folder, 'node_modules/.bin/tsc', ...settings, `${name}.mts`)
  return (...args) => run(folder, process.execPath, `${name}.mjs`, ...args)
}

function copyProgram(name: string, folder: string): void {
  mkdirSync(folder, { recursive: true })
  cpSync(join(root, 'test/contract/clients', name), join(folder, name))
}

/** Runs a program and returns its output. Rejects with the output if the program fails. */
function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  // Java decodes its arguments by the locale. The Go client leaves a temporary file behind for each value.
  const env = { ...installerEnv, LC_ALL: 'C.UTF-8', TMPDIR: cwd, GOROOT: undefined }
  return new Promise((resolve, reject) => {
    execFile(program, args, { cwd, env, maxBuffer: 2 ** 24 }, (error, stdout) =>
      error ? reject(new Error(`${error.message}\n${stdout.slice(-5_000)}`)) : resolve(stdout),
    )
  })
}
