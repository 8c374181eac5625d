// Jobs with the device SDKs of AWS: node jobs.mjs CA CERT KEY PORT PORT THING SLUICE [FLAGS]. The ports are those of two nodes, and
// the rest is how the operator's commands are run. It ends with 1 and says what is wrong.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { promisify } from 'node:util'

const require = createRequire(import.meta.url)
const { mqtt, mqtt5, iot, iotjobs } = require('aws-iot-device-sdk-v2')
const v1 = require('aws-iot-device-sdk')
const [ca, cert, key, first, second, thingName, sluice, ...flags] = process.argv.slice(2)
const job = async (...args) => (await promisify(execFile)(sluice, ['job', ...args, ...flags])).stdout
const create = (id, ...more) => job('create', id, '--device', thingName, '--document', JSON.stringify({ operation: 'install', id }), ...more)
const ended = async (id) => JSON.parse(await job('show', id, '--wait', '60s', '--json'))

async function until (what, look) {
  for (const end = Date.now() + 60_000; !look(); await new Promise((resolve) => setTimeout(resolve, 10))) assert(Date.now() < end, `not within 60 s: ${what}`)
  return look()
}

// The client of SDK v2 that subscribes for each request, over MQTT 5.
async function requestResponse () {
  const builder = iot.AwsIotMqtt5ClientConfigBuilder.newDirectMqttBuilderWithMtlsFromPath('localhost', cert, key)
  builder.withCertificateAuthorityFromPath(undefined, ca).withPort(Number(first)).withConnectProperties({ clientId: thingName, keepAliveIntervalSeconds: 1200 })
  const client = new mqtt5.Mqtt5Client(builder.build())
  const connected = once(client, 'connectionSuccess')
  client.start()
  await connected
  const jobs = iotjobs.IotJobsClientv2.newFromMqtt5(client, { maxRequestResponseSubscriptions: 4, maxStreamingSubscriptions: 2, operationTimeoutInSeconds: 60 })
  const lists = []
  const nexts = []
  for (const [stream, into] of [[jobs.createJobExecutionsChangedStream({ thingName }), lists], [jobs.createNextJobExecutionChangedStream({ thingName }), nexts]]) {
    stream.on('incomingPublish', (e) => into.push(e.message))
    const open = once(stream, 'subscriptionStatus')
    stream.open()
    await open
  }
  await create('v2', '--timeout', '1h', '--retries', '1')
  assert.deepEqual((await until('notify-next', () => nexts[0])).execution.jobDocument, { operation: 'install', id: 'v2' })
  assert.equal((await until('notify', () => lists[0])).jobs.QUEUED[0].jobId, 'v2')
  assert.deepEqual((await jobs.getPendingJobExecutions({ thingName })).queuedJobs.map((j) => j.jobId), ['v2'])
  const { execution } = await jobs.startNextPendingJobExecution({ thingName, statusDetails: { step: 'load' }, stepTimeoutInMinutes: 5 })
  assert(execution.status === 'IN_PROGRESS' && execution.approximateSecondsBeforeTimedOut <= 300, JSON.stringify(execution))
  const refused = (code) => (e) => { assert.equal(e.modeledError?.code, code, e); return true }
  await assert.rejects(jobs.updateJobExecution({ thingName, jobId: 'v2', status: 'SUCCEEDED', expectedVersion: 1 }), refused('VersionMismatch'))
  await assert.rejects(jobs.describeJobExecution({ thingName, jobId: 'none' }), refused('ResourceNotFound'))
  await jobs.updateJobExecution({ thingName, jobId: 'v2', status: 'FAILED', expectedVersion: execution.versionNumber })
  assert.equal((await until('the retry', () => nexts[1])).execution.executionNumber, 2)
  const done = await jobs.updateJobExecution({ thingName, jobId: 'v2', status: 'SUCCEEDED', includeJobExecutionState: true, includeJobDocument: true })
  assert(done.executionState.status === 'SUCCEEDED' && done.jobDocument.id === 'v2', JSON.stringify(done))
  assert.equal((await until('no job is next', () => nexts[2])).execution, undefined)
  await assert.rejects(jobs.describeJobExecution({ thingName, jobId: 'v2' }), refused('TerminalStateReached'))
  await assert.rejects(jobs.getPendingJobExecutions({ thingName: 'neighbour' }), (e) => /subscri/i.test(e.internalError ?? e))
  assert.equal((await ended('v2')).status, 'COMPLETED')
  jobs.close()
  const stopped = once(client, 'stopped')
  client.stop()
  await stopped
  client.close()
}

// The client of SDK v2 with callbacks, over MQTT 3.1.1 with a persistent session. As the demo in C, it subscribes to notify-next alone.
async function callbacks () {
  const seen = []
  const connect = async (port) => {
    const config = iot.AwsIotMqttConnectionConfigBuilder.new_mtls_builder_from_path(cert, key).with_certificate_authority_from_path(undefined, ca)
      .with_endpoint('localhost').with_port(Number(port)).with_client_id(thingName).with_clean_session(false).build()
    const connection = new mqtt.MqttClient().new_connection(config)
    connection.on('message', (topic, payload) => seen.push([topic.split('/jobs/')[1], JSON.parse(Buffer.from(payload))]))
    await connection.connect()
    return [connection, new iotjobs.IotJobsClient(connection)]
  }
  let [connection, jobs] = await connect(first)
  await jobs.subscribeToNextJobExecutionChangedEvents({ thingName }, mqtt.QoS.AtLeastOnce, () => {})
  await connection.disconnect()
  await create('mistake')
  await job('cancel', 'mistake')
  await create('away')
  await create('behind');
  [connection, jobs] = await connect(second)
  await until('what came while it was away', () => seen.length === 1)
  await jobs.publishStartNextPendingJobExecution({ thingName }, mqtt.QoS.AtLeastOnce)
  await jobs.publishUpdateJobExecution({ thingName, jobId: 'away', status: 'SUCCEEDED' }, mqtt.QoS.AtLeastOnce)
  await until('the next job', () => seen.length === 4)
  await connection.publish(`$aws/things/${thingName}/jobs/next`, '', mqtt.QoS.AtLeastOnce)
  await job('cancel', 'behind')
  await until('the cancellation', () => seen.length === 6)
  assert.deepEqual(seen.map(([topic, m]) => `${topic} ${m.execution?.jobId ?? m.code ?? ''}`), [
    'notify-next away', 'start-next/accepted away', 'away/update/accepted ', 'notify-next behind', 'next/rejected InvalidTopic', 'notify-next '])
  await connection.disconnect()
}

// The agent of SDK v1, which finds one job when it starts and is told of the other.
async function agent () {
  await create('v1-before')
  const client = v1.jobs({ privateKey: readFileSync(key), clientCert: readFileSync(cert), caCert: readFileSync(ca), host: 'localhost', port: Number(second), clientId: thingName })
  const did = []
  await once(client, 'connect')
  client.subscribeToJobs(thingName, 'install', (e, job) => {
    assert.ifError(e)
    did.push(job.id)
    job.inProgress({ step: 'load' }, () => job.succeeded({ step: 'done' }))
  })
  client.startJobNotifications(thingName, assert.ifError)
  await ended('v1-before')
  await create('v1-after', '--wait', '60s')
  assert.deepEqual(did, ['v1-before', 'v1-after'])
  client.end(true)
}

try {
  for (const sdk of [requestResponse, callbacks, agent]) {
    await Promise.race([sdk(), new Promise((_, reject) => setTimeout(() => reject(new Error(`${sdk.name} has not ended`)), 180_000))])
    console.log('ok', sdk.name)
  }
  process.exit(0)
} catch (e) {
  console.log('FAILED', e)
  process.exit(1)
}
