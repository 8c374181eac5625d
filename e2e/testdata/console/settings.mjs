// The receiver pager has an owner and a secret URL. On request, a meter publishes on meters/m1/power.
import {ask, assert, check, go, look, open, run} from './harness.mjs';

const press = (page, name) => go(page, () => page.getByRole('button', {name, exact: true}).click());
const follow = (page, name) => go(page, () => page.getByRole('link', {name, exact: true}).click());

check('a mapping is tried on a real message, and then saved', async () => {
	await ask('publish');
	const page = await open('/', {role: 'admin'});
	await follow(page, 'Settings');
	await look(page, 'settings');
	await follow(page, 'New mapping');
	await page.getByLabel('Name').fill('meters');
	await press(page, 'Review');
	await page.getByRole('region', {name: 'Result on recent messages'}).getByText('power = 230.5').waitFor();
	await look(page, 'setting-review');
	await press(page, 'Save');
	await page.getByText('The mapping meters was saved.').waitFor();
	await ask('publish');
});

check('the key / finds a receiver, whose secret stays hidden through an edit', async () => {
	const page = await open('/rules', {role: 'admin'});
	await page.waitForLoadState();
	await page.keyboard.press('/');
	await page.keyboard.type('pager');
	await go(page, () => page.keyboard.press('Enter'));
	await page.getByRole('link', {name: 'receiver pager'}).waitFor();
	await look(page, 'search');
	await follow(page, 'Settings');
	await follow(page, 'pager');
	const definition = page.getByLabel('Definition');
	await definition.fill((await definition.inputValue()).replace('99', '98'));
	await press(page, 'Review');
	assert.ok(!(await page.content()).includes('planted-secret'));
	await look(page, 'setting-secret');
	await press(page, 'Save');
	await page.getByText('The receiver pager was saved.').waitFor();
});

check('on a phone, filters are folded and devices are compact', async () => {
	const page = await open('/devices', {phone: true});
	assert.ok(!await page.getByLabel('Expression').isVisible());
	const rows = page.locator('tbody tr');
	const {height} = await page.locator('tbody').boundingBox();
	assert.ok(height / await rows.count() < 100, `${height} px for ${await rows.count()} devices`);
	await page.getByText('Filters', {exact: true}).click();
	await page.getByLabel('Expression').waitFor();
});

await run();
