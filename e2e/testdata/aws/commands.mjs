// A device that carries out commands, built on the device SDK of AWS IoT: node commands.mjs CA CERT KEY PORT THING.
// The SDK for JavaScript has no client for commands. This is its request/response client, with the streams, subscriptions
// and messages that the commands clients of the SDKs for Java and C++ put on the same core.
import { createRequire } from 'node:module'

const { mqtt5, iot, mqtt_request_response: rr } = createRequire(import.meta.url)('aws-crt')
const [ca, cert, key, port, thing] = process.argv.slice(2)
const executions = `$aws/commands/things/${thing}/executions`

const builder = iot.AwsIotMqtt5ClientConfigBuilder.newDirectMqttBuilderWithMtlsFromPath('localhost', cert, key)
builder.withCertificateAuthorityFromPath(undefined, ca).withPort(Number(port))
builder.withConnectProperties({ clientId: thing, keepAliveIntervalSeconds: 1200 })
const mqtt = new mqtt5.Mqtt5Client(builder.build())
const client = rr.RequestResponseClient.newFromMqtt5(mqtt, { maxRequestResponseSubscriptions: 6, maxStreamingSubscriptions: 3, operationTimeoutInSeconds: 120 })

async function update (id, body) {
  const answers = ['accepted', 'rejected'].map((verdict) => `${executions}/${id}/response/${verdict}/json`)
  const response = await client.submitRequest({
    subscriptionTopicFilters: answers,
    responsePaths: answers.map((topic) => ({ topic })),
    publishTopic: `${executions}/${id}/response/json`,
    payload: Buffer.from(JSON.stringify({ deviceType: 'things', deviceId: thing, executionId: id, ...body }))
  })
  const answer = JSON.parse(Buffer.from(response.payload).toString())
  console.log(answer.executionId, body.status, response.topic.split('/').at(-2), answer.error ?? '')
}

for (const format of ['/json', '/cbor', '']) {
  const stream = client.createStream({ subscriptionTopicFilter: `${executions}/+/request${format}` })
  stream.on('incomingPublish', async (event) => {
    const id = event.topic.split('/')[5]
    await update(id, { status: 'IN_PROGRESS' })
    const result = { got: { s: Buffer.from(event.payload).toString() }, format: { s: format } }
    await update(id, { status: 'SUCCEEDED', statusReason: { reasonCode: 'DONE' }, result })
    await update(id, { status: 'FAILED' })
    if (id === 'last') process.exit(0)
  })
  stream.open()
}
mqtt.start()
setTimeout(() => process.exit(1), 180_000)
