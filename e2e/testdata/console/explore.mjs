// Explore, dashboards, rules, sorting and clients, over the fleet of consoledevices_test.go.
import {readFileSync} from 'node:fs';
import {assert, check, go, look, open, painted, run} from './harness.mjs';

const markup = `</td><img src=x onerror="window.ran=1">'&amp;{{.}}\\`;

const sees = (within, text) => within.getByText(text).first().waitFor();
const click = (page, name, role = 'button') => go(page, () => page.getByRole(role, {name, exact: true}).click());
const ids = (page) => page.locator('tbody th').allTextContents();

async function legend(page) {
	await page.waitForFunction(() => [...document.querySelectorAll('.lines')].every((figure) => figure.getAttribute('aria-busy') === 'false'));
	return page.locator('.legend span').allTextContents();
}

async function download(page, name) {
	const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', {name}).click()]);
	return readFileSync(await file.path(), 'latin1');
}

check('sensors of several devices are compared, zoomed, shared and downloaded', async () => {
	const page = await open('/explore?devices=oven-0,oven-1');
	await page.getByLabel('heat').check();
	await page.getByLabel('power').check();
	await page.getByLabel('Period').selectOption('7d');
	await click(page, 'Run query');
	assert.deepEqual(await legend(page), ['oven-0 heat', 'oven-0 power', 'oven-1 heat', 'oven-1 power']);
	assert.equal(await page.locator('#save').count(), 0, 'a viewer saves nothing');
	const csv = await download(page, 'Download readings as CSV');
	assert.equal(csv.match(/oven-[01],/g).length, 4 * 560);
	assert.match(await download(page, 'Download readings as Parquet'), /^PAR1.*PAR1$/s);

	// The dates are those of the browser's zone, the URL is in UTC.
	const first = Date.parse(csv.match(/\d{4}-\d\d-\d\dT[\d:.]+Z/)[0]), minute = 60_000, from = first - first % minute + minute;
	const berlin = (time) => new Date(time).toLocaleString('sv', {timeZone: 'Europe/Berlin'}).replace(' ', 'T').slice(0, 16);
	await page.getByLabel('From').fill(berlin(from));
	await page.getByLabel('To', {exact: true}).fill(berlin(from + 80 * minute));
	await page.getByLabel('One plot per sensor').check();
	await click(page, 'Run query');
	assert.equal(Date.parse(new URL(page.url()).searchParams.get('from')), from);
	assert.deepEqual(await legend(page), ['oven-0', 'oven-1', 'oven-0', 'oven-1']);
	for (const tone of ['--series-0', '--series-1']) assert(await painted(page, tone) > 200, tone);
	await look(page, 'explore');
	await page.getByRole('button', {name: /^oven-1/}).first().click();
	await page.waitForFunction(() => new Promise(requestAnimationFrame));
	assert.equal(await painted(page, '--series-0'), 0, 'only the chosen series is drawn');

	await page.getByRole('button', {name: 'Zoom in'}).click();
	assert.equal((await download(page, 'Download readings as CSV')).match(/oven-[01],/g).length, 4 * 240);
	await go(page, () => page.reload());
	assert.equal((await page.getByLabel('From').inputValue()).slice(0, 16), berlin(from + 20 * minute));

	await page.goto(`/explore?${new URLSearchParams([['devices', 'odd:1@x,nobody'], ['sensor', markup], ['sensor', 'huge'], ['period', '400d']])}`);
	assert.deepEqual(await legend(page), [`odd:1@x ${markup}`, 'odd:1@x huge']);
	await sees(page, 'Device nobody is unknown');
	const repeatedHour = '2025-10-26T01:30:00.000Z'; // the second 02:30 of that night in Berlin
	await page.goto(`/explore?sensor=heat&from=${repeatedHour}&to=2025-10-27`);
	await click(page, 'Run query');
	assert.equal(new URL(page.url()).searchParams.get('from'), repeatedHour);
	await page.addInitScript(() => {
		window.labels = [];
		window.CanvasRenderingContext2D.prototype.fillText = (text) => window.labels.push(text);
	});
	await page.goto('/explore?sensor=on');
	assert.equal((await legend(page)).length, 30);
	await sees(page, 'Only the first 30 devices');
	assert.doesNotMatch(await page.evaluate(() => window.labels.join()), /1970/, 'a loading plot has no dates');
});

check('a PromQL query becomes a panel that other nodes show, and a variable narrows all types of panels', async () => {
	const page = await open('/explore?mode=promql', {role: 'operator'});
	await page.getByLabel('Expression').fill('avg by (site)\n(battery))');
	await go(page, () => page.keyboard.press('Control+Enter'));
	await sees(page.getByRole('alert'), /2:\d+: parse error/);
	assert.match(await page.locator('.mistake').innerHTML(), /\n\(battery\)\)?<mark>/);
	await page.getByLabel('Expression').fill('max by (site) (last_over_time(battery{device_id=~"bulb.*"}[1h]))');
	await click(page, 'Run query');
	assert.deepEqual(await legend(page), ['site=Kiruna', 'site=Oslo']);
	assert.match(await download(page, 'Download CSV'), /^time,site,value\n.*,Kiruna,119\n/);
	await page.getByLabel('Title').fill(markup);
	await page.getByLabel('Dashboard').fill('Städte 1');
	await click(page, 'Add to dashboard');
	await page.goto('/explore?sensor=heat&period=7d');
	await click(page, 'Add to dashboard');
	await click(page, 'Edit dashboard', 'link');
	await click(page, 'Move up');
	await go(page, () => page.getByRole('link', {name: 'Edit'}).first().click());
	await page.getByLabel('Devices').fill('oven-2');
	await click(page, 'Run query');
	await click(page, 'Replace panel');

	const other = await open('/dashboards', {node: 2});
	assert.deepEqual(await other.locator('h2').allTextContents(), ['heat', markup]);
	assert.deepEqual(await legend(other), ['oven-2', 'site=Kiruna', 'site=Oslo']);
	assert.deepEqual((await other.locator('.legend b').allTextContents()).slice(1), ['119', '118']);
	assert.equal(await other.locator('main form, main img').count(), 0);

	const remove = () => page.request.post(page.url(), {form: {do: 'remove', panel: '0', revision: '4'}});
	assert.deepEqual([(await remove()).status(), (await remove()).status()], [200, 409], 'a repeated click removes no second panel');

	await page.request.post(page.url(), {form: {do: 'variables', variables: 'site'}});
	for (const [title, query] of Object.entries({
		Bulbs: 'type=value&unit=lamps&promql=count(last_over_time(battery{device_id=~"bulb.*"}[1h]))',
		Charge: 'type=table&sensor=battery&sensor=on&devices=bulb-001,bulb-002',
		Modes: 'type=timeline&sensor=hvac&period=7d',
	})) await page.request.post('/dashboards', {form: {dashboard: 'Städte 1', title, query}, maxRedirects: 0});
	await page.reload();
	await sees(page, '120 lamps');
	await page.getByRole('row', {name: 'bulb-002 2 true'}).waitFor();
	await sees(page.getByRole('list', {name: 'States'}), 'cool');
	assert.equal(await page.locator('main img').count(), 0);
	await look(page, 'dashboard');
	await page.getByRole('combobox', {name: 'site'}).selectOption('Kiruna');
	await click(page, 'Apply');
	assert.equal(new URL(page.url()).search, '?var-site=Kiruna');
	await sees(page, '60 lamps');
	await sees(page, 'bulb-001');
	assert.equal(await page.getByText('bulb-002').count(), 0);
	assert.deepEqual(await legend(page), ['site=Kiruna']);
});

check('a rule is corrected, tried on history, saved and deleted', async () => {
	const page = await open('/rules/edit', {role: 'operator'});
	await page.getByLabel('Name').fill('too-hot');
	await page.getByLabel('Condition').fill('heat > 200');
	await page.getByLabel('Clear when').fill('heat < < 195');
	await page.getByLabel('History').selectOption('7d');
	await click(page, 'Save rule');
	assert.equal(await page.locator('.mistake').innerHTML(), 'heat &lt; <mark>&lt;</mark> 195');
	assert.equal(await page.locator('[aria-invalid]').getAttribute('name'), 'clear');
	await page.getByLabel('Clear when').fill('heat < 195');
	await page.getByText('Action when it fires').click();
	await page.getByLabel('Desired state').first().fill('{"fan": true}');
	await click(page, 'Try on history');
	await sees(page, 'Would have fired 1 time on 1 device');
	assert.deepEqual(await legend(page), ['oven-0']);
	await page.getByLabel('Schedule').fill('Mon-Fri 22:00-06:00');
	await page.getByLabel('Time zone').fill('Europe/Oslo');
	await look(page, 'rule');
	await click(page, 'Save rule');
	await sees(page.getByRole('row', {name: /too-hot/}), 'heat > 200');
	await sees(page, 'Mon-Fri 22:00-06:00 (Europe/Oslo)');
	await look(page, 'rules');
	await page.goto('/devices/oven-1?sensor=heat');
	await sees(page, 'Threshold of too-hot: 200.');
	assert(await painted(page, '--warn') > 300, 'a threshold beyond the readings is in view');
	await page.goto('/rules');
	const again = await page.request.post('/rules/edit', {form: {name: 'too-hot', where: 'heat > 1'}});
	assert.equal(again.status(), 409, 'a new rule replaces no other');
	await click(page, 'too-hot', 'link');
	assert.deepEqual(JSON.parse(await page.getByLabel('Desired state').first().inputValue()), {fan: true});
	page.once('dialog', (d) => d.accept());
	await click(page, 'Delete rule');
	await sees(page, 'No rules.');
});

check('devices are sorted, clients listed, and booleans have no forecast', async () => {
	const page = await open('/devices?q=bulb&sort=battery', {role: 'operator'});
	await click(page, /^Battery/, 'link');
	assert.deepEqual((await ids(page)).slice(0, 2), ['bulb-119', 'bulb-118']);
	await click(page, 'Next page', 'link');
	assert.equal((await ids(page))[0], 'bulb-069');

	await page.goto('/devices/bulb-002?sensor=on&view=plot');
	await sees(page.locator('.plot-reading'), /: true, score/);

	await page.goto('/clients?q=oven');
	await sees(page.getByRole('row', {name: /oven-2/}), 'connected');
	await look(page, 'clients');
	await click(page, 'oven-2', 'link');
	page.once('dialog', (d) => d.accept());
	await click(page, 'Disconnect');
	await sees(page, 'Client oven-2 was disconnected.');
});

await run();
