/** The options of the search. VitePress sends these functions to the browser as text, so they use no other variables. */
export const searchOptions = {
  detailedView: true,
  miniSearch: {
    options: {
      tokenize: (text) => {
        // RINGHOLD_TIMEOUT, Next.js and pub/sub count both by their parts and as one word.
        const words = (text.replace(/&#?\w+;/g, ' ').match(/[\p{L}\d]+([_./-][\p{L}\d]+)*/gu) ?? [])
          .map((word) => word.split(/[_./-]/))
          .flatMap((parts) => (parts.length > 1 ? [...parts, parts.join('')] : parts))
          .filter((word) => !/^(a|an|and|are|can|do|does|how|i|in|is|it|my|of|the|to|what|why)$/i.test(word))
        // The product's name is on every page, so it counts only alone, or in a command such as `ringhold up`.
        if (words.length === 1) return words
        return [...words.filter((word) => !/^ringhold$/i.test(word)), ...(text.match(/\bringhold [a-z]+/g) ?? [])]
      },
    },
    searchOptions: {
      boostDocument: (id, term) => {
        if (term.startsWith('ringhold ') && id.includes('/cli.html')) return 3
        return /\/(api\/|internals\/|repository\/|contents\.)/.test(id) ? 0.3 : 1
      },
      // Long tables hold many answers, so the length of a section hardly lowers its rank.
      bm25: { k: 1.2, b: 0.1, d: 0.5 },
      prefix: (term) => !'ringhold'.startsWith(term),
      fuzzy: (term) => term.length > 4 && !term.startsWith('ringhold ') && 0.2,
      weights: { prefix: 0.4, fuzzy: 0.1 },
    },
  },
}
