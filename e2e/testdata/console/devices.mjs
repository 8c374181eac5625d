// Devices, a device's page and alerts, over the fleet of consoledevices_test.go.
import {assert, ask, check, go, look, open, painted, run} from './harness.mjs';

const markup = `</td><img src=x onerror="window.ran=1">'&amp;{{.}}\\`;
const odd = '/devices/odd:1@x';

const sees = (within, text) => within.getByText(text).first().waitFor();
const ids = (page) => page.locator('tbody th').allTextContents();
const caption = (page, text) => page.locator('[aria-busy=false] figcaption').filter({hasText: text}).waitFor();

async function staysText(page) {
	assert.equal(await page.locator('main img').count(), 0);
	assert.equal(await page.evaluate(() => window.ran), undefined);
}

check('devices are searched, filtered, counted and paged by keyboard', async () => {
	const page = await open('/devices', {role: 'viewer'});
	await page.keyboard.press('/');
	await page.keyboard.type('BULB');
	await go(page, () => page.keyboard.press('Enter'));
	await page.getByRole('heading', {name: '50 of 120 devices'}).waitFor();
	await go(page, () => page.getByRole('link', {name: 'Next'}).press('Enter'));
	assert.equal((await ids(page))[0], 'bulb-050');

	await page.getByLabel('Search').fill('bulb kiruna');
	await page.getByLabel('Expression').fill('battery < 4 or battery = 9');
	await page.getByLabel('Show').selectOption('Seen in the last hour');
	await go(page, () => page.getByLabel('Expression').press('Enter'));
	assert.deepEqual(await ids(page), ['bulb-001', 'bulb-003', 'bulb-009']);

	await page.getByLabel('Expression').fill('batery < 4');
	await go(page, () => page.getByLabel('Expression').press('Enter'));
	await sees(page, /character 1: .*batery/);
	assert.equal(await page.getByLabel('Expression').inputValue(), 'batery < 4');

	await page.goto('/devices?q=o&where=id+like+"o*"');
	assert((await ids(page)).includes('oven-boxed'), 'a device with nothing but credentials is listed');
	await staysText(page);
	await look(page, 'devices');
});

check('a forecast has intervals and a threshold, or says what history it needs', async () => {
	const page = await open('/devices/oven-1?sensor=heat', {role: 'viewer'});
	await go(page, () => page.getByRole('link', {name: 'Forecast'}).click());
	await caption(page, /^Gauge forecast for 46m\S* in steps of 10s/);
	await page.getByLabel('Horizon').fill('20m');
	await page.getByLabel('Time until it').selectOption('above');
	await page.getByLabel('Threshold').fill('100');
	await go(page, () => page.getByRole('button', {name: 'Update', exact: true}).click());
	await caption(page, /already at or above 100\. Gauge forecast for 20m/);
	assert(await painted(page, '--accent', true) > 500, 'intervals');
	await page.locator('.plot-area').focus();
	await page.keyboard.press('End');
	assert.match(await page.locator('.plot-reading').textContent(), /: forecast 1[.\d]+ \(80%: 1[.\d]+ to [.\d]+; 95%: /);
	await look(page, 'forecast');
	await page.goto('/devices/oven-1?sensor=heat&view=forecast&horizon=2h');
	await caption(page, /^No forecast: too little history: a forecast of 2h needs 4h/);
	await page.goto(`${odd}?view=forecast&sensor=meter&horizon=${encodeURIComponent(markup)}`);
	await caption(page, 'invalid horizon');
	await staysText(page);
});

check('a plot has readings, band and anomaly, and is read and moved by keyboard', async () => {
	const page = await open('/devices/oven-0?sensor=heat', {role: 'viewer'});
	await caption(page, 'No readings since');
	await go(page, () => page.getByRole('link', {name: 'Show the readings before the silence'}).click());
	await caption(page, /560 readings .* [1-9]\d* outside the band; [1-9] alert/);
	assert(await painted(page, '--accent') > 500, 'line');
	assert(await painted(page, '--accent', true) > 5000, 'band');
	assert(await painted(page, '--bad') > 50, 'anomaly');
	for (const [id, text] of [['latest', 'power'], ['attributes', 'Göteborg'], ['anomalies', 'spike'], ['shadow', '"mode": "eco"'], ['commands', 'calibrate'], ['jobs', 'descale'],
		['messages', 'quarantined'], ['messages', /^(committed|stored)$/]]) await sees(page.locator(`#${id}`), text);
	assert.equal(await page.locator('#credentials, main form[method=post]').count(), 0, 'a viewer sees no credentials and changes nothing');

	await page.locator('.plot-area').focus();
	for (const key of ['End', ...Array(4).fill('PageUp'), ...Array(9).fill('ArrowLeft')]) await page.keyboard.press(key);
	assert.match(await page.locator('.plot-reading').textContent(), /: 20\d[.\d]*, expected 18[.\d]+ \(1[.\d]+ to 1[.\d]+\), outside, score 0\.[5-9]/);
	await page.getByRole('button', {name: 'Zoom in'}).press('Enter');
	await caption(page, /^2[78]\d readings .* 0 alerts/);
	await page.getByRole('button', {name: 'Later'}).press('Enter');
	await caption(page, /to 20\d/);
	await page.getByRole('button', {name: 'Reset'}).press('Enter');
	await caption(page, '560 readings');

	const box = await page.locator('.u-over').boundingBox();
	await page.mouse.move(box.x + 0.1 * box.width, box.y + 50);
	await page.mouse.down();
	await page.mouse.move(box.x + 0.2 * box.width, box.y + 50, {steps: 3});
	await page.mouse.up();
	await caption(page, /^5\d readings .* still learning/);
	await go(page, () => page.getByRole('link', {name: '30d'}).click());
	await caption(page, /^[2-6] readings .* to 20\d/); // thinned out, with the spike
});

check('a new reading comes into plot and values by itself', async () => {
	const page = await open('/devices/oven-3?sensor=heat', {role: 'viewer', node: 1});
	await caption(page, '560 readings');
	await ask('a reading of oven-3');
	await caption(page, '561 readings');
	await sees(page.locator('.plot-reading'), ': 191.25, expected');
	await sees(page.locator('#latest'), '191.25');
	await page.goto('/devices/oven-2');
	await sees(page.locator('#refusals'), 'devices/oven-2/<b>telemtry</b>');
});

check('an operator changes shadow, commands and credentials', async () => {
	const page = await open('/devices/oven-0', {role: 'operator'});
	await page.getByText('Edit desired state').click();
	await page.getByLabel('Fields to merge').fill('{"mode": "full", "serial": 12345678901234567}');
	await go(page, () => page.getByRole('button', {name: 'Update shadow'}).click());
	await sees(page.locator('#shadow'), '"serial": 12345678901234567');
	await page.getByText('Send a command').click();
	await page.getByLabel('Name').fill('reboot');
	await look(page, 'device');
	await go(page, () => page.getByRole('button', {name: 'Send', exact: true}).click());
	await go(page, () => page.getByRole('button', {name: 'Cancel reboot'}).click());
	await sees(page.getByRole('row', {name: /reboot/}), /canceled/i);
	page.once('dialog', (d) => d.accept());
	await go(page, () => page.getByRole('button', {name: /^Revoke/}).click());
	await sees(page.locator('#credentials'), 'revoked');
});

check('odd text stays text, and odd numbers are drawn', async () => {
	const page = await open(odd, {role: 'operator'});
	await caption(page, '60 readings');
	for (const id of ['latest', 'attributes', 'anomalies', 'commands', 'credentials']) await sees(page.locator(`#${id}`), markup);
	await sees(page.locator('#attributes'), 'a\\u202eb');
	await sees(page.locator('#latest'), '123456789071');
	await staysText(page);
	await look(page, 'device-odd');
	for (const query of ['sensor=constant', 'sensor=huge', 'sensor=tiny', 'sensor=meter&period=1h&end=last', 'sensor=once']) {
		await page.goto(`${odd}?${query}`);
		await caption(page, query === 'sensor=once' ? '1 reading ' : /^\d\d readings/);
		assert(await painted(page, '--accent') > 5, query);
	}
	await go(page, () => page.locator('#attributes').getByRole('link', {name: markup}).first().click());
	assert.deepEqual(await ids(page), ['odd:1@x']);
});

check('text states have a timeline and a table', async () => {
	const page = await open(`${odd}?sensor=hvac`);
	await sees(page.locator('#latest'), 'cool');
	await sees(page.locator('.lanes li').filter({hasText: 'off'}), /2 min .*2 times/);
	await page.getByText('Latest changes').click();
	await sees(page.locator('.timeline table'), markup);
	await staysText(page);
	await look(page, 'device-timeline');
	await go(page, () => page.getByRole('link', {name: 'Table'}).click());
	await sees(page.locator('tbody'), markup);
	await look(page, 'device-readings');
});

check('what is not there says so', async () => {
	const page = await open('/devices/oven-9', {role: 'viewer', javaScript: false});
	await sees(page, 'Device not found');
	for (const [path, text] of [['/devices/oven-boxed', 'no telemetry yet'], ['/devices/oven-0?sensor=cold', 'such as heat, power'], ['/devices/oven-0?period=long', '6h or 7d'],
		['/devices/a%20b', 'Invalid device id'], ['/anomalies/7-7-7', 'has expired'], ['/devices?q=nothing-like-it', 'No matching devices']]) {
		await page.goto(path);
		await sees(page, text);
	}
});

check('an alert shows a reading in its plot among peers, and takes an operator\'s word', async () => {
	const page = await open('/alerts?state=all&order=time&source=sluice&device=oven-0', {role: 'operator'});
	await go(page, () => page.getByRole('link', {name: /spike of heat/}).first().press('Enter'));
	await caption(page, /to 20\d.* [1-9] outside the band/);
	await sees(page, /4 in model ov-2, \d with an open alert/);
	await page.getByRole('row', {name: /oven-2/}).waitFor();
	await go(page, () => page.getByRole('button', {name: 'Start maintenance'}).press('Enter'));
	await sees(page, 'in maintenance until');
	await go(page, () => page.getByRole('button', {name: 'End maintenance'}).press('Enter'));
	await go(page, () => page.getByRole('button', {name: 'Mark as normal'}).press('Enter'));
	await sees(page.locator('#incident'), 'marked normal');
	assert.equal(await page.getByRole('button', {name: /Mark as normal|End maintenance/}).count(), 0);
});

check('findings of other programs are alerts, also on a phone', async () => {
	const page = await open('/alerts?state=all&order=time', {role: 'viewer'});
	await page.getByRole('row', {name: /unlike its history of power.*oven-1.*by forest/}).waitFor();
	assert.equal(await page.locator('main form[method=post], [type=checkbox]').count(), 0);
	await go(page, () => page.getByRole('link', {name: /spike of heat/}).first().click());
	await caption(page, 'readings');
	assert.equal(await page.locator('main form[method=post]').count(), 0);

	const phone = await open('/alerts?state=all&order=time&source=forest', {role: 'operator', phone: true, dark: true});
	await go(phone, () => phone.getByRole('row', {name: /odd:1@x/}).getByRole('link').first().click());
	await caption(phone, '60 readings');
	await sees(phone.locator('#incident'), markup);
	await staysText(phone);
	await look(phone, 'finding');
});

await run();
