/**
 * The manual as a site. Its source is the repository's root, so that the README is the home page, and the links
 * between pages are the same as on GitHub.
 */
import { cpSync, readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import { slug } from 'github-slugger'
import { defineConfig } from 'vitepress'

const CONFIG_FILE = fileURLToPath(import.meta.url)
const ROOT = join(CONFIG_FILE, '../../..')
const SOURCES = ['README.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'docs']
const ICON = readFileSync(join(ROOT, 'src/web/parts/icon.svg'), 'base64')
const { GITHUB_REPOSITORY, SITE_BASE = '' } = process.env

/** The files other than pages that links lead to, such as examples. The site gets a copy of each. */
const linkedFiles = new Set()

/** Each section of the table of contents becomes a group, with the link that begins each row or item. */
function sidebar() {
  const [, ...sections] = readFileSync(join(ROOT, 'docs/README.md'), 'utf8').split(/^## /m)
  return sections.map((section, index) => ({
    text: section.split('\n')[0],
    collapsed: index > 1,
    items: [...section.matchAll(/^[|-] \[(.+?)\]\((.+?)\.md\)/gm)].map(([, text, page]) => ({
      text,
      link: posix.join('/docs', page),
    })),
  }))
}

/** Leads links to the README to the home page, and notes the linked files. */
function repositoryLinks(markdown) {
  const renderLink = markdown.renderer.rules.link_open
  markdown.renderer.rules.link_open = (tokens, index, options, page, renderer) => {
    const link = tokens[index]
    const href = link.attrGet('href')

    const isRelativePath = !/^(#|\/|\w+:)/.test(href)
    if (isRelativePath) {
      const file = posix.join(posix.dirname(page.relativePath), href.split('#')[0])
      if (file === 'README.md') link.attrSet('href', href.replace('README.md', 'index.md'))
      if (!file.endsWith('.md')) {
        linkedFiles.add(file)
        // A target keeps the router from taking the file for a page.
        link.attrSet('target', '_self')
      }
    }
    return renderLink(tokens, index, options, page, renderer)
  }
}

function diagrams(markdown) {
  const renderFence = markdown.renderer.rules.fence
  markdown.renderer.rules.fence = (tokens, index, ...rest) => {
    const { info, content } = tokens[index]
    if (info !== 'mermaid') return renderFence(tokens, index, ...rest)
    return `<Diagram source="${markdown.utils.escapeHtml(content)}" />`
  }
}

/** Vue would evaluate the double braces in inline code. */
function literalCode(markdown) {
  const renderCode = markdown.renderer.rules.code_inline
  markdown.renderer.rules.code_inline = (...args) => renderCode(...args).replace('<code', '<code v-pre')
}

/** Compiled pages import Vue, but lie outside the package that has installed it. */
const vueOfThisPackage = {
  name: 'vue-of-this-package',
  enforce: 'pre',
  resolveId(id, importer, options) {
    if (!/^vue(\/|$)/.test(id)) return null
    return options.ssr ? { id, external: true } : this.resolve(id, CONFIG_FILE)
  },
}

/**
 * Ranks the changelog and the release notes below every page about today's product. The browser gets only the text of
 * this function, so it can use no other name of this file.
 */
const historyLast = (address) => (address.includes('/CHANGELOG.html') ? 1e-6 : 1)

export default defineConfig({
  title: 'MurmurDB',
  description: 'A leaderless, replicated key-value store for Node.js',
  base: `${SITE_BASE}/`,
  head: [['link', { rel: 'icon', href: `data:image/svg+xml;base64,${ICON}` }]],
  srcDir: '..',
  srcExclude: readdirSync(ROOT).filter((name) => !SOURCES.includes(name)),
  rewrites: { 'README.md': 'index.md' },
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    // Headings get GitHub's anchors, and braces are text, as they are there.
    anchor: { slugify: slug },
    attrs: { disable: true },
    config: (markdown) => markdown.use(repositoryLinks).use(diagrams).use(literalCode),
  },
  vite: {
    plugins: [vueOfThisPackage],
    // The search index is one large chunk, which is loaded only for a search.
    build: { chunkSizeWarningLimit: 1500 },
  },
  buildEnd({ outDir }) {
    for (const file of linkedFiles) cpSync(join(ROOT, file), join(outDir, file), { recursive: true })
  },
  themeConfig: {
    nav: [
      { text: 'Contents', link: '/docs/README' },
      { text: 'Tutorial', link: '/docs/tutorial' },
      { text: 'Changelog', link: '/CHANGELOG' },
    ],
    sidebar: sidebar(),
    outline: [2, 3],
    socialLinks: GITHUB_REPOSITORY && [{ icon: 'github', link: `https://github.com/${GITHUB_REPOSITORY}` }],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        miniSearch: { searchOptions: { combineWith: 'AND', boostDocument: historyLast } },
      },
    },
  },
})
