import { ignoredVariableWarnings, unusedVariableWarnings } from '#cli/local-fleet/ignored-variables.js'
import { envOf } from '#cli/local-fleet/node-process.js'
import { variables } from '#node/config/config.js'
import { test } from '#tap'

test('every node variable either reaches the local nodes, or is named with its own reason', async (t) => {
  const plan = { name: 'node-1', port: 7001, peerPort: 7101 }
  for (const name of Object.keys(variables.properties)) {
    for (const consoleUrl of [undefined, 'http://127.0.0.1:7070']) {
      const env = { [name]: 'given' }
      const isPassed = envOf(plan, [plan], { fleet: env.RINGHOLD_FLEET ?? 'f', env, consoleUrl })[name] === 'given'
      const expected = isPassed ? [] : [new RegExp(`^${name} was ignored, because (?!it is unknown)`)]
      t.match(unusedVariableWarnings(env, consoleUrl !== undefined), expected, name)
    }
  }
})

test('a misspelled variable is named, but no empty one and none of another program', async (t) => {
  const env = { RINGHOLD_HOST: '', RINGHOLD_TOKEN: 't', RINGHOLD_PORT: 'tcp://10.0.0.1:7001', HOST: 'a' }
  t.strictSame(unusedVariableWarnings(env), [])
  t.match(unusedVariableWarnings({ RINGHOLD_COPY: '3' }), [/^RINGHOLD_COPY was ignored, because it is unknown/])
})

test('the commands that start further nodes name such variables too', async (t) => {
  t.match(await ignoredVariableWarnings(undefined, { RINGHOLD_ZONE: 'a' }, []), [/^RINGHOLD_ZONE was ignored/])
})
