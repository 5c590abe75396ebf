/** Checks the version of Node.js, because npm only warns about `engines`. Old versions must be able to run this file. */

const majorMin = 26

/** Returns why this version of Node.js cannot run Ringhold, or undefined if it can. */
export function nodeVersionProblem() {
  const version = process.versions.node
  if (Number.parseInt(version, 10) >= majorMin) return undefined
  return `Ringhold needs Node.js ${majorMin} or later, but ${process.execPath} is version ${version}`
}
