/** Generates the API reference from the SDK's doc comments, with TypeDoc. */
import { readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { Application, Converter } from 'typedoc'
import { MarkdownPageEvent } from 'typedoc-plugin-markdown'
import { root } from '../scripts/release/contents.js'
import { pagesFolder, siteFolder } from './settings.js'

/** Writes the pages, and returns their sidebar. */
export async function apiReference() {
  const entries = entryPoints()
  const navigationJson = join(siteFolder, 'dist/api-navigation.json')
  const app = await Application.bootstrapWithPlugins({
    name: 'API reference',
    plugin: ['typedoc-plugin-markdown'],
    entryPoints: [...entries.keys()].map((path) => join(root, 'sdk/src', `${path}.ts`).replaceAll('\\', '/')),
    tsconfig: join(root, 'sdk/tsconfig.json'),
    out: join(pagesFolder, 'api'),
    navigationJson,
    entryFileName: 'index',
    readme: 'none',
    logLevel: 'Warn',
    skipErrorChecking: true,
    disableSources: true,
    excludeInternal: true,
    excludeExternals: true,
    excludeProtected: true,
    excludeScopesInPaths: true,
    hidePageHeader: true,
    useCodeBlocks: true,
    expandObjects: true,
    tableColumnSettings: { hideDefaults: true },
    pageTitleTemplates: { member: ({ rawName }) => rawName },
    expandParameters: true,
    indexFormat: 'table',
    parametersFormat: 'table',
    typeDeclarationFormat: 'table',
  })
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const module of project.children) module.name = entries.get(module.name) ?? entries.get(`${module.name}/index`)
  })
  app.renderer.on(MarkdownPageEvent.END, (page) => {
    page.contents = page.model.isProject() ? overviewOf([...entries.values()]) : linkToManual(page)
    // As headings, these would fill the outline and the search results.
    page.contents = page.contents.replace(/^#+ (Parameters|Type Parameters|Returns|\w+ Signature)$/gm, '**$1**')
  })
  const project = await app.convert()
  if (project) {
    hideInheritance(project)
    await app.generateOutputs(project)
  }
  if (!project || app.logger.hasErrors()) throw new Error('TypeDoc failed with the errors above.')
  return JSON.parse(readFileSync(navigationJson, 'utf8')).map(sidebarItemOf)
}

/** Maps the source of each public entry point, such as `adapters/next`, to its import path. */
function entryPoints() {
  const { name, exports } = JSON.parse(readFileSync(join(root, 'sdk/package.json'), 'utf8'))
  const paths = Object.keys(exports).filter((path) => !path.startsWith('./internal/') && path !== './package.json')
  return new Map(
    paths.map((path) => [exports[path].import.default.replace(/^\.\/dist\/|\.js$/g, ''), name + path.slice(1)]),
  )
}

/** A page lists inherited members like its own, because most base types are not exported. */
function hideInheritance(project) {
  for (const reflection of Object.values(project.reflections))
    for (const field of ['inheritedFrom', 'overwrites']) delete reflection[field]
}

function overviewOf(importPaths) {
  return `# API reference

These pages are generated from the SDK's types and doc comments. Start with the client
[Ringhold](sdk/classes/Ringhold.md), [its options](sdk/interfaces/RingholdOptions.md) and the methods of a
[Cache](sdk/interfaces/Cache.md). For examples, see [Using the SDK](../using-the-sdk.md) and [Adapters](../adapters.md).

## Entry points

${importPaths.map((path) => `- [${path}](${path.replace('@ringhold/', '')}/index.md)`).join('\n')}
`
}

/** Returns a page's text, with a link wherever a comment names a page of the manual. */
function linkToManual({ contents, filename }) {
  const up = relative(dirname(filename), pagesFolder).replaceAll('\\', '/')
  return contents.replace(/(?<=\s)docs\/([\w/-]+\.md(#[\w-]+)?)/g, `[the manual](${up}/$1)`)
}

function sidebarItemOf({ title, path, children }) {
  return {
    text: title,
    ...(path && { link: `/api/${path}` }),
    ...(children && { collapsed: true, items: children.map(sidebarItemOf) }),
  }
}
