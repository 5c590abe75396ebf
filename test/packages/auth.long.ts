/** Runs the manual's recipe for Better Auth with the real library. */
import t, { test } from '#tap'
import { FreshFolder } from './fresh-folder.ts'
import { copyRecipe } from './printed-files.ts'

const folder = await FreshFolder.with(t, 'auth')

const resultOf = async (program: string) => JSON.parse(/^\{.*/m.exec(await folder.run(`node ${program}`))?.[0] ?? '')

test('the recipe matches the types of the library', async (t) => {
  copyRecipe('auth-storage.ts', folder.path)
  const settings = '--strict --skipLibCheck --module nodenext --target es2022'
  t.equal(await folder.run(`tsc ${settings} auth-storage.ts`), '')
})

test('Better Auth shares sessions, codes and rate limits, and a TTL of 0 deletes a key', async (t) => {
  t.strictSame(await resultOf('better-auth.js'), {
    user: 'Ada',
    sessionDays: 7,
    afterLogout: [null, false],
    takers: 1,
    attempts: [401, 401, 401, 429],
    afterTtlOfZero: null,
    withoutTtl: 'kept',
  })
})

test("a session is valid only while its user's list names it, and concurrent changes of that list add up", async (t) => {
  t.strictSame(await resultOf('session-lists.js'), {
    concurrentLogins: [true, true, true, true],
    afterRevokingOthers: [true, false, false, false],
    afterLogoutDuringRefresh: false,
    afterLogoutWithBusyList: false,
    afterLosingTheList: false,
    afterAnotherLogin: [false, true],
    loginDuringLogout: [false, true],
    afterRevokingAll: false,
    merged: {
      items: [
        ['short', 1],
        ['long', 90],
      ],
      outlastsIt: true,
    },
  })
})
