// Purges one page of a Nuxt site that is set up as in docs/adapters.md#nuxt. Copy this file to server/utils/purge.ts.
// Give the function the URL's whole path, including `app.baseURL`, without a query.
//
// Nitro stores a page once for each query string, and its payload separately. Each key has the first 16 letters, digits
// and underscores of the path. This function removes all of them, and so also the pages whose paths start with the same
// 16.
//
// A purge reaches the pages of every build, so a rollback does not bring them back. The exception is a build that has
// its ID in `base` instead of `version`, which only `useStorage('cache').clear()` and `ringhold clear` reach. A page
// that is being rendered during a purge can still be stored with its old data.
export async function purgePage(path: string) {
  const nameOf = (each: string) => decodeURI(each).replace(/\W/g, '').slice(0, 16) || 'index'
  const names = [path, `${path}/_payload.json`].map((each) => `:${nameOf(each)}.`)
  const storage = useStorage('cache')
  // The keys of pages start with `nitro:routes:` in Nitro 2, and with `nitrorouterules.` in Nitro 3.
  for (const key of await storage.getKeys())
    if (/^nitro:?route/.test(key) && names.some((name) => key.includes(name))) await storage.removeItem(key)
}
