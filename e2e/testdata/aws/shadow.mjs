// Shadows with the device SDKs of AWS: node shadow.mjs CA CERT KEY PORT PORT THING. The ports are those of two nodes; the thing has
// desired.away = 1 and nothing else. It ends with 1 and says what is wrong.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'

const require = createRequire(import.meta.url)
const { mqtt, mqtt5, iot, iotshadow } = require('aws-iot-device-sdk-v2')
const v1 = require('aws-iot-device-sdk')
const [ca, cert, key, first, second, thingName] = process.argv.slice(2)
const options = { maxRequestResponseSubscriptions: 4, maxStreamingSubscriptions: 3, operationTimeoutInSeconds: 60 }
const within = (what, promise) => Promise.race([promise, new Promise((_, reject) => setTimeout(() => reject(new Error(`${what}: nothing within 60 s`)), 60_000))])

// queue hands out what was put, in order.
function queue (what) {
  const items = []
  const waiting = []
  return {
    put: (x) => waiting.length ? waiting.shift()(x) : items.push(x),
    next: () => items.length ? items.shift() : within(what, new Promise((resolve) => waiting.push(resolve)))
  }
}

async function stream (what, operation) {
  const events = queue(what)
  operation.on('incomingPublish', (e) => events.put(e.message))
  operation.on('incomingPublishError', (e) => events.put(e))
  const open = new Promise((resolve) => operation.on('subscriptionStatus', resolve))
  operation.open()
  await within(what, open)
  return events
}

const rejected = (promise, code) => assert.rejects(promise, (e) => e.modeledError?.code === code)

async function sdk2 () {
  const builder = iot.AwsIotMqtt5ClientConfigBuilder.newDirectMqttBuilderWithMtlsFromPath('localhost', cert, key)
  builder.withCertificateAuthorityFromPath(undefined, ca).withPort(Number(first)).withConnectProperties({ clientId: thingName, keepAliveIntervalSeconds: 1200 })
  const client = new mqtt5.Mqtt5Client(builder.build())
  const connected = new Promise((resolve, reject) => { client.on('connectionSuccess', resolve); client.on('connectionFailure', (e) => reject(e.error)) })
  const shadow = iotshadow.IotShadowClientv2.newFromMqtt5(client, options)
  client.start()
  await within('v2 connects', connected)

  const deltas = await stream('deltas', shadow.createShadowDeltaUpdatedStream({ thingName }))
  const documents = await stream('documents', shadow.createShadowUpdatedStream({ thingName }))
  assert.deepEqual((await deltas.next()).state, { away: 1 }, 'what was desired while the device was away')
  const updated = await shadow.updateShadow({ thingName, state: { reported: { away: 1 }, desired: { color: { r: 9 } } }, version: 1 })
  assert.equal(updated.version, 2)
  assert.ok(Math.abs(Number(updated.metadata.desired.color.r.timestamp) - Date.now() / 1000) < 600, 'times are seconds')
  assert.deepEqual((await deltas.next()).state, { color: { r: 9 } })
  const change = await documents.next()
  assert.deepEqual([change.previous.version, change.current.state.reported], [1, { away: 1 }])
  await rejected(shadow.updateShadow({ thingName, state: { desired: { a: 1 } }, version: 1 }), 409)
  await rejected(shadow.updateShadow({ thingName, state: { desired: { a: 'x'.repeat(70_000) } } }), 413)
  await shadow.updateShadow({ thingName, state: { desired: null } })
  assert.deepEqual((await shadow.getShadow({ thingName })).state, { reported: { away: 1 } })

  const named = { thingName, shadowName: 'config' }
  await rejected(shadow.getNamedShadow(named), 404)
  const namedDeltas = await stream('named deltas', shadow.createNamedShadowDeltaUpdatedStream(named))
  await shadow.updateNamedShadow({ ...named, state: { desired: { list: [1, 2], big: 'x'.repeat(60_000) } } })
  assert.deepEqual((await namedDeltas.next()).state.list, [1, 2])
  assert.equal((await shadow.getNamedShadow(named)).state.delta.big.length, 60_000)
  assert.equal((await shadow.deleteNamedShadow(named)).version, 1)
  await rejected(shadow.deleteNamedShadow(named), 404)
  await assert.rejects(shadow.getShadow({ thingName: 'other' }), (e) => !e.modeledError, 'the shadow of another device')
  const stopped = new Promise((resolve) => client.on('stopped', resolve))
  client.stop()
  await within('v2 stops', stopped)
}

// The samples of MQTT 3.1.1 have a persistent session, callbacks, and a client id that is not the name of the thing.
async function sdk2WithCallbacks () {
  const config = iot.AwsIotMqttConnectionConfigBuilder.new_mtls_builder_from_path(cert, key).with_certificate_authority_from_path(undefined, ca)
    .with_endpoint('localhost').with_port(Number(second)).with_client_id('test-4711').with_clean_session(false).build()
  const connection = new mqtt.MqttClient().new_connection(config)
  const shadow = new iotshadow.IotShadowClient(connection)
  await within('3.1.1 connects', connection.connect())
  const got = queue('callbacks')
  const arrived = queue('messages') // the callbacks of different subscriptions are called in any order
  connection.on('message', (topic) => arrived.put(topic.split('/').pop()))
  const qos = mqtt.QoS.AtLeastOnce
  await shadow.subscribeToUpdateShadowAccepted({ thingName }, qos, (e, m) => got.put(e ?? `accepted ${m.version} ${m.clientToken}`))
  await shadow.subscribeToShadowDeltaUpdatedEvents({ thingName }, qos, (e, m) => got.put(e ?? `delta ${m.version} ${m.clientToken}`))
  for (const version of [4, 5, 6]) {
    await shadow.publishUpdateShadow({ thingName, state: { desired: { n: version } }, clientToken: `t${version}` }, qos)
    assert.deepEqual([await arrived.next(), await arrived.next()], ['delta', 'accepted'])
    assert.deepEqual([await got.next(), await got.next()].sort(), [`accepted ${version} t${version}`, `delta ${version} t${version}`])
  }
  await connection.disconnect()
}

async function sdk1 () {
  const shadows = v1.thingShadow({ privateKey: readFileSync(key), clientCert: readFileSync(cert), caCert: readFileSync(ca), host: 'localhost', port: Number(second), clientId: thingName, operationTimeout: 60_000 })
  const statuses = queue('v1 status')
  const deltas = queue('v1 delta')
  shadows.on('status', (_, status, __, document) => statuses.put(`${status} ${document.code ?? ''}`.trim()))
  shadows.on('delta', (_, document) => deltas.put(document.state))
  await within('v1 connects', new Promise((resolve, reject) => { shadows.on('connect', resolve); shadows.on('error', reject) }))
  await within('v1 registers', new Promise((resolve) => shadows.register(thingName, {}, resolve)))
  assert.deepEqual(await deltas.next(), { n: 6 })
  for (const [ask, want] of [
    [() => shadows.update(thingName, { state: { reported: { n: 6 } } }), 'accepted'],
    [() => shadows.get(thingName), 'accepted'],
    [() => shadows.delete(thingName), 'accepted'],
    [() => shadows.get(thingName), 'rejected 404'],
    [() => shadows.update(thingName, { state: { reported: { v1: true } } }), 'accepted'] // with the version that was deleted
  ]) {
    ask()
    assert.equal(await statuses.next(), want, String(ask))
  }
  shadows.end(true)
}

try {
  for (const part of [sdk2, sdk2WithCallbacks, sdk1]) {
    await part()
    console.log('ok', part.name)
  }
  process.exit(0)
} catch (e) {
  console.log('FAILED', e)
  process.exit(1)
}
