// The eight everyday tasks of a new user, on a closed cluster.
import {once} from 'node:events';
import {createServer} from 'node:http';
import {text} from 'node:stream/consumers';
import {ask, assert, check, go, look, open, reloadUntil, run} from './harness.mjs';

/** @import {Page} from 'playwright-core' */

let delivered = '';
const receiver = createServer(async (request, response) => {
	const body = await text(request);
	delivered += body;
	response.end();
}).listen(0, '127.0.0.1').unref();
await once(receiver, 'listening');

/** @type {(page: Page, name: string | RegExp) => Promise<void>} */
const follow = (page, name) => go(page, () => page.getByRole('link', {name, exact: true}).first().click());
/** @type {(page: Page, name: string) => Promise<void>} */
const press = (page, name) => go(page, () => page.getByRole('button', {name, exact: true}).click());
/** @type {(page: Page, name: string | RegExp) => import('playwright-core').Locator} */
const region = (page, name) => page.getByRole('region', {name});
/** @type {(page: Page, name: string | RegExp) => Promise<string>} */
const snippet = (page, name) => region(page, name).locator('pre').innerText();

/**
 * @param {Page} page
 * @param {string} id
 */
async function submitDevice(page, id) {
	await follow(page, 'Fleet');
	await follow(page, 'Add device');
	await page.getByLabel('Device ID').fill(id);
	await press(page, 'Add device');
}

/** @param {Page} page */
async function addDevice(page) {
	await submitDevice(page, 'pump/7');
	await page.getByRole('alert').getByText('1 to 128 characters').waitFor();
	await submitDevice(page, 'pump-7');
	await region(page, 'Waiting for a message').waitFor();
	await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
	await page.getByRole('button', {name: 'Copy the setup'}).click();
	await page.getByRole('button', {name: 'Copied'}).waitFor();
	const setup = await page.evaluate(() => navigator.clipboard.readText());
	for (const client of ['mosquitto_pub', 'curl', 'Paho']) await ask(`paste ${JSON.stringify(setup + await snippet(page, client))}`);
	await region(page, 'Message received').getByText('21.5').waitFor();
	await look(page, 'everyday-connected');
	await page.reload();
	assert.ok(!(await page.content()).includes('sdt_'), 'a reload shows no token');

	await submitDevice(page, 'pump-7');
	await page.getByRole('alert').getByText('already exists').waitFor();
	await look(page, 'everyday-add');
	await press(page, 'Add another token');
	await region(page, 'Waiting for a message').waitFor();
}

/**
 * @param {Page} page
 * @param {string} topic
 * @param {string} payload
 */
async function publish(page, topic, payload) {
	await page.getByLabel('Topic', {exact: true}).fill(topic);
	await page.getByLabel('Payload').fill(payload);
	await press(page, 'Publish');
}

/** @param {Page} page */
async function openPublishForm(page) {
	await follow(page, 'Fleet');
	await follow(page, 'Messages');
	await page.getByText('Publish a message').click();
}

/** @param {Page} page */
async function watchAndPublish(page) {
	const watcher = await open('/messages', {role: 'admin'});
	const live = region(watcher, 'Live messages').getByRole('listitem');
	await openPublishForm(page);
	await publish(page, 'devices/pump-7/telemetry', '{"sensors":{"rpm":1450}}');
	await page.getByRole('status').getByText('rpm=1450').waitFor();
	await publish(page, 'devices/pump-7/telemetry', 'rpm=3');
	await publish(page, 'hall/#', 'x');
	await page.getByRole('alert').getByText('without + or #').waitFor();
	const markup = '<img src=x onerror=alert(1)>';
	await page.getByLabel('Retain', {exact: true}).check();
	await publish(page, 'hall/sign', markup);
	await region(page, 'Retained messages').getByText(markup).waitFor();
	await look(page, 'everyday-messages');
	await live.filter({hasText: '{"sensors":{"rpm":1450}}'}).getByText('1 reading').waitFor();
	await live.filter({hasText: 'rpm=3'}).getByText('quarantined').waitFor();
	await live.filter({hasText: markup}).getByText('no mapping').waitFor();
	await watcher.close();

	const operator = await open('/messages', {role: 'operator'});
	await operator.getByText('Only admins may watch').waitFor();
	assert.doesNotMatch(await operator.innerText('main'), /hall\/sign|Publish a message/);
	assert.equal((await operator.request.post('/messages', {form: {topic: 'hall/valve', payload: 'open'}})).status(), 403);
	await operator.close();
}

/** @param {Page} page */
async function explainSilence(page) {
	await submitDevice(page, 'fan');
	const setup = await snippet(page, 'Setup');
	const command = await snippet(page, 'mosquitto_pub');
	await ask(`fail ${JSON.stringify(`${setup}\nDEVICE_SECRET=wrong\n${command}`)}`);
	await region(page, 'Waiting for a message').getByText(/login/i).first().waitFor();
	await ask(`paste ${JSON.stringify(`${setup}\n${command.replace(/-m .*/, '-m rpm=3')} || true`)}`);
	await region(page, 'Waiting for a message').getByText('not JSON').waitFor();
	await look(page, 'everyday-refused');
	await submitDevice(page, 'fan');
	await page.getByRole('alert').getByText('already exists').waitFor(); // although it has never reported
	await follow(page, 'Data');
	await follow(page, 'Missing data');
	await page.getByLabel('Device or client id').fill('fan');
	await press(page, 'Explain');
	await page.getByRole('heading', {name: /not JSON/}).first().waitFor();
}

/** @param {Page} page */
async function addReceiver(page) {
	await page.goto('/notifications/receivers?type=webhook');
	await page.getByLabel('Name', {exact: true}).fill('on-call');
	await page.getByLabel('URL').fill(`http://127.0.0.1:${receiver.address().port}/`);
	await press(page, 'Save and send a test');
	await page.getByText('accepted the test').waitFor();
}

/** @param {Page} page */
async function addRule(page) {
	await follow(page, 'Rules');
	await follow(page, 'New rule');
	await page.getByLabel('Name', {exact: true}).fill('overspeed');
	await page.getByLabel('Condition').fill('rpm > 3000');
	await press(page, 'Save rule');
	await openPublishForm(page);
	await publish(page, 'devices/pump-7/telemetry', '{"sensors":{"rpm":3500}}');
}

/** @param {Page} page */
async function shareDashboard(page) {
	await follow(page, 'Data');
	await follow(page, 'Explore');
	await page.getByRole('checkbox', {name: 'rpm'}).check();
	await press(page, 'Run query');
	await page.getByLabel('Title').fill('Pump speed');
	await page.getByLabel('Dashboard').fill('Plant');
	await press(page, 'Add to dashboard');
	const colleague = await open(page.url(), {role: 'viewer'});
	await colleague.getByRole('heading', {name: 'Pump speed'}).waitFor();
	await colleague.close();
}

/** @param {Page} page */
async function disconnectClient(page) {
	await ask('backend');
	await follow(page, 'Fleet');
	await follow(page, 'MQTT clients');
	await page.getByText('1 connected').waitFor();
	await region(page, 'Clients by id').getByRole('cell', {name: 'backend'}).waitFor();
	await look(page, 'everyday-clients');
	await follow(page, 'worker-1');
	page.once('dialog', (dialog) => dialog.accept());
	await press(page, 'Disconnect');
	await page.getByText('was disconnected').waitFor();
}

/** @param {Page} page */
async function checkHealth(page) {
	await follow(page, 'Cluster');
	await page.getByText('1 of 1 node up').waitFor();
	await page.getByText('Headroom').first().waitFor();
	await page.getByText('Storage backlog').first().waitFor();
}

check('the eight everyday tasks', async () => {
	const page = await open('/', {role: 'admin'});
	await addDevice(page);
	await watchAndPublish(page);
	await explainSilence(page);
	await addReceiver(page);
	await addRule(page);
	await shareDashboard(page);
	await disconnectClient(page);
	await checkHealth(page);
	await reloadUntil(page, {count: () => Number(delivered.includes('overspeed'))});
});

await run();
