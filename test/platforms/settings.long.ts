/** Checks the settings of the shipped files that the models do not exercise. */
import { bytesOf } from '#node/config/values.js'
import { containerBytesFor } from '#node/memory/sizes.js'
import { test } from '#tap'
import { durationMs, healthWaitMs, readFlyFile, readTemplate } from './files.ts'

const { resources, task, container, variables, service } = readTemplate()
const fly = readFlyFile()

test('a node that reaches no peer fails its deployment before it starts alone', async (t) => {
  t.ok(Number(variables.RINGHOLD_JOIN_TIMEOUT_MS) > healthWaitMs(container.HealthCheck))
  t.ok(Number(fly.env.RINGHOLD_JOIN_TIMEOUT_MS) > durationMs(fly.deploy.wait_timeout))
})

test('a stopping node gets the longest time that its platform allows', async (t) => {
  t.strictSame([container.StopTimeout, fly.kill_timeout], [120, 300])
})

test('a machine on Fly.io keeps restarting after a failed start, because a deployment skips a stopped one', async (t) => {
  t.strictSame(fly.restart, [{ policy: 'always' }])
})

test('the memory of a node fits its container or machine', async (t) => {
  t.strictSame([variables.RINGHOLD_MEMORY, container.Memory], ['auto', task.Memory])
  t.ok(containerBytesFor(bytesOf(fly.env.RINGHOLD_MEMORY) as number) < (bytesOf(fly.vm[0].memory) as number))
})

test('neither fleet has a public address, and on ECS only nodes reach the peer port', async (t) => {
  t.strictSame([fly.services, fly.http_service], [undefined, undefined])
  t.equal(service.NetworkConfiguration.AwsvpcConfiguration.AssignPublicIp, 'DISABLED')
  const rules = [...resources.SecurityGroup.Properties.SecurityGroupIngress, resources.PeerIngress.Properties]
  t.strictSame(
    rules.map(({ FromPort, ToPort, SourceSecurityGroupId }) => `${FromPort}-${ToPort} ${SourceSecurityGroupId}`),
    ['7001-7001 ClientSecurityGroup', '7201-7201 ClientSecurityGroup', '7101-7101 SecurityGroup'],
  )
})
