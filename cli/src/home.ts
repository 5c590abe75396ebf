/** The root directory of the CLI package. It is also correct in the single-file bundle built by scripts/bundle.js. */
export const home = new URL('../', import.meta.url)
