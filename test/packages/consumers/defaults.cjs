/** Prints the type of each default export that the SDK's CommonJS declarations promise. */
const { readFileSync } = require('node:fs')
const { exports: entries } = require('@ringhold/sdk/package.json')

for (const [entry, { require: files }] of Object.entries(entries)) {
  if (files === undefined || !/^export default/m.test(readFileSync(`node_modules/@ringhold/sdk/${files.types}`)))
    continue
  console.log(entry, typeof require(`@ringhold/sdk${entry.slice(1)}`).default)
}
