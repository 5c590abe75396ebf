/**
 * Makes VitePress read Markdown as GitHub does. By default it compiles a page as a Vue template, in which `{{`, `<T>`
 * and an unclosed tag are errors. It also has other anchors, and gives `{…}` and `<<<` a meaning.
 */
import { slug } from 'github-slugger'
import MarkdownIt from 'markdown-it'
import { parseFragment, serialize } from 'parse5'
import { version } from '../scripts/release/contents.js'
import { isExternal, isPicture, linksIn, sitePathOf, targetOf } from './links.js'

/** The tags that a page may use. Any other tag is shown as text. */
const tags =
  `a b blockquote br code dd del details div dl dt em h1 h2 h3 h4 h5 h6 hr i img ins kbd li ol p pre s samp span
  strong sub summary sup table tbody td tfoot th thead tr ul var`.split(/\s+/)
const otherTag = new RegExp(`<(?!!--|/?(${tags.join('|')})[\\s/>])`, 'g')

/** Returns VitePress' option `markdown`. `origins` maps each copied page to its file in the repository. */
export function githubMarkdown({ origins, base, repository }) {
  // Bare addresses in the manual are placeholders such as http://HOST:PORT, so they stay text.
  return { linkify: false, attrs: { disable: true }, anchor: { slugify: (heading) => slug(heading) }, config }

  function config(markdown) {
    const { rules } = markdown.renderer
    markdown.disable(['snippet', 'toc'])
    markdown.block.ruler.at('html_block', htmlBlockRule(), { alt: ['paragraph', 'reference', 'blockquote'] })
    rules.html_block = rules.html_inline = (tokens, at) => tokens[at].content.replace(otherTag, '&lt;')
    rules.code_block = rules.fence
    delete rules.link_open

    const render = markdown.render.bind(markdown)
    markdown.render = (text, env) => {
      // The HTML parser closes open tags as a browser does.
      const tree = parseFragment(render(text, env))
      for (const link of linksIn(tree)) rewrite(link, origins[env.relativePath])
      return `<div v-pre>${serialize(tree).replaceAll(' v-pre=""', '')}</div>`
    }
  }

  function rewrite({ node, address }, from) {
    if (isExternal(address.value)) {
      if (node.tagName === 'img') replaceWithText(node)
    } else if (from === undefined) address.value = address.value.replace(/\.md(?=#|$)/, '.html')
    else if (!address.value.startsWith('#')) {
      const { file, hash, isOnSite } = targetOf(address.value, from)
      if (!isOnSite && repository === undefined) replaceWithText(node)
      else if (!isOnSite) address.value = `${repository}/blob/v${version}/${file}${hash}`
      // Vite adds the base to a picture's source itself.
      else if (isPicture(file)) address.value = (node.tagName === 'img' ? '/' : base) + sitePathOf(file)
      else address.value = base + sitePathOf(file).replace(/\.md$/, '.html') + (file.endsWith('.md') ? hash : '')
    }
  }
}

/** Returns markdown-it's own rule for HTML blocks, which VitePress replaces. The package does not export its rules. */
function htmlBlockRule() {
  const { ruler } = new MarkdownIt().block
  ruler.enableOnly('html_block')
  return ruler.getRules('')[0]
}

/** Replaces a link with its text, or a picture with its description. */
function replaceWithText(node) {
  const description = node.attrs.find(({ name }) => name === 'alt')
  if (description) node.childNodes = [{ nodeName: '#text', value: description.value, parentNode: node }]
  Object.assign(node, { nodeName: 'span', tagName: 'span', attrs: [] })
}
