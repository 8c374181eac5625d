// The time picker, tooltips and panel options, over the fleet of consoledevices_test.go.
import {assert, check, go, look, open, painted, run} from './harness.mjs';

const click = (page, name, role = 'button') => go(page, () => page.getByRole(role, {name, exact: true}).click());
const loaded = (page) => page.waitForFunction(() => [...document.querySelectorAll('.plot')].every((figure) => figure.getAttribute('aria-busy') === 'false'));
const parameter = (page, name) => new URL(page.url()).searchParams.get(name);
const berlin = (time) => new Date(time).toLocaleString('sv', {timeZone: 'Europe/Berlin'}).replace(' ', 'T').slice(0, 16);

/** Returns an hour within the readings of the ovens, which last from 05:22 to 06:55 UTC. */
async function hourOfOvens(page) {
	const {lines: [{rows: [[first]]}]} = await (await page.request.get('/explore/lines?sensor=heat&devices=oven-0&period=7d')).json();
	return [5.5, 6.5].map((hours) => first - first % 86_400_000 + hours * 3600_000);
}

async function hover(page, plot, x, y) {
	const over = page.locator('.u-over').nth(plot);
	await over.scrollIntoViewIfNeeded();
	const box = await over.boundingBox();
	await page.mouse.move(box.x + x * box.width, box.y + y * box.height, {steps: 2});
}

check('a dashboard is created, styled, zoomed and shared', async () => {
	const page = await open('/dashboards', {role: 'operator'});
	await click(page, 'New dashboard', 'link');
	await page.getByLabel('Name').fill('Kühlhaus (Nord)');
	await click(page, 'Create dashboard');
	await page.getByRole('alert').getByText('Invalid dashboard name').waitFor();
	assert.equal(await page.getByLabel('Name').inputValue(), 'Kühlhaus (Nord)');
	await page.getByLabel('Name').fill('Kühlhaus');
	await click(page, 'Create dashboard');

	await click(page, 'Add panel', 'link');
	await page.getByLabel('Devices').fill('oven-1');
	await page.getByLabel('heat').check();
	await page.getByLabel('power').check();
	await page.getByText('Thresholds, second axis').click();
	await page.getByLabel('Critical above').fill('195');
	await page.getByLabel('Right axis').fill('power');
	await page.getByLabel('Right unit').fill('W');
	await page.getByLabel('Period').selectOption('7d');
	await click(page, 'Run query');
	await page.getByLabel('Dashboard').fill('a/b');
	await click(page, 'Add to dashboard');
	await page.getByRole('alert').getByText('The panel was not saved').waitFor();
	assert.equal(await page.getByLabel('Critical above').inputValue(), '195');
	await page.getByLabel('Dashboard').fill('Kühlhaus');
	await click(page, 'Add to dashboard');
	for (const [title, query] of Object.entries({
		Ovens: 'sensor=heat&period=7d',
		Hottest: 'type=value&sensor=heat&devices=oven-2&warning_above=100',
		Top: 'type=table&sensor=battery&agg=max&top=10&period=1d',
	})) await page.request.post('/dashboards', {form: {dashboard: 'Kühlhaus', title, query}, maxRedirects: 0});
	await click(page, 'Edit dashboard', 'link');
	await page.getByLabel('Width').nth(3).selectOption('third');
	await go(page, () => page.getByRole('button', {name: 'Resize'}).nth(3).click());
	await click(page, 'Done', 'link');
	await loaded(page);
	const [first, , value, top] = await Promise.all((await page.locator('.panels > .card').all()).map((card) => card.boundingBox()));
	assert.ok(Math.abs(top.width / first.width - 2 / 3) < 0.02, `a third is ${top.width} px, and a half ${first.width}`);
	assert.ok(value.y === top.y && value.height < top.height / 2, 'a value keeps its own height');
	assert.equal(await page.locator('.panel-table tbody a').count(), 10);
	assert.equal(await page.locator('.panel-table .scroll').evaluate((e) => e.scrollHeight - e.clientHeight), 0, 'ten rows fit');

	const [from, to] = await hourOfOvens(page);
	await page.getByLabel('From').fill(berlin(from));
	await page.getByLabel('To', {exact: true}).fill(berlin(to));
	await page.getByRole('button', {name: 'Show', exact: true}).click();
	await page.getByRole('button', {name: 'Zoom in'}).click();
	assert.equal(Date.parse(parameter(page, 'from')), from + 15 * 60_000);
	assert.equal(await page.locator('.picker [aria-current]').count(), 0, 'the tab Saved is no longer current');
	assert.match(await page.locator('.panels').getByRole('link', {name: 'Explore'}).first().getAttribute('href'), /from=.*T05%3A45/);

	const other = await open(page.url().replace(/^\w+:\/\/[^/]+/, ''));
	await loaded(other);
	assert.equal(await other.getByLabel('From').inputValue(), berlin(from + 15 * 60_000));
	assert(await painted(other, '--bad') > 200, 'the threshold');
	assert.match(await other.locator('.legend .right').textContent(), /oven-1 power \d+.* W/);
	await hover(other, 1, 0.5, 0.02);
	assert.match(await other.locator('.plot-tip:visible').innerText(), / 0[678]:\d\d:\d\d\s+oven-3\s*1[89]\d/);
	const [shared, own] = await other.locator('.lines .plot-reading').allTextContents();
	assert.equal(shared, own, 'the other plot follows the cursor');
	await hover(other, 1, 0.5, 0.98);
	assert.match(await other.locator('.plot-tip:visible').innerText(), /oven-0/);
	await other.mouse.move(0, 0);
	assert.deepEqual(await other.locator('.lines .plot-reading').allTextContents(), ['Last values', 'Last values']);
	await look(other, 'dashboard-styled');
	await click(other, 'Reset');
	assert.equal(parameter(other, 'from'), null);

	await go(page, () => page.evaluate(() => history.back()));
	assert.equal(await page.getByLabel('From').inputValue(), berlin(from));
});

check('the zoom of a device and of an alert is in the URL', async () => {
	const caption = (page, text) => page.locator('[aria-busy=false] figcaption').filter({hasText: text}).waitFor();
	const page = await open('/devices/oven-0?sensor=heat&period=30d');
	await caption(page, 'readings drawn of 560,');
	const [from, to] = await hourOfOvens(page);
	await page.getByLabel('From').fill(berlin(from));
	await page.getByLabel('To', {exact: true}).fill(berlin(to));
	await page.keyboard.press('Enter');
	await caption(page, /^360 readings/);
	await go(page, () => page.getByRole('navigation', {name: 'Sensor'}).getByRole('link', {name: 'power'}).click());
	await caption(page, /^360 readings from 19\d\d/);
	await hover(page, 0, 0.9, 0.5);
	assert.match(await page.locator('.plot-tip').innerText(), /power\s*\d{4}, expected/);
	await click(page, 'Table', 'link');
	assert.equal(await page.getByLabel('Before').inputValue(), berlin(to));

	await page.goto('/alerts?state=all&device=oven-0&period=30d');
	await go(page, () => page.getByRole('link', {name: /spike of heat/}).first().click());
	await caption(page, /^2\d\d readings/);
	await page.getByRole('button', {name: 'Zoom in'}).click();
	await page.reload();
	await caption(page, /^1[23]\d readings/);
	assert.equal(await page.getByRole('link', {name: '← Alerts'}).getAttribute('href'), '/alerts?device=oven-0&period=30d&state=all');
});

check('bars follow the zone of the browser, and a phone shows the result first', async () => {
	const page = await open('/explore?sensor=heat&period=30d');
	await page.getByLabel('Show as').selectOption('bars');
	await click(page, 'Run query');
	await page.getByText('in Europe/Berlin time').waitFor();
	const phone = await open('/explore?sensor=heat&period=7d', {phone: true});
	await loaded(phone);
	assert.ok((await phone.locator('.plot-area').boundingBox()).y < 600);
});

await run();
