// The fleet of consoledevices_test.go in PostgreSQL, over TLS.
import {assert, check, open, run, tokens} from './harness.mjs';

const caption = (page, text) => page.locator('[aria-busy=false] figcaption').filter({hasText: text}).waitFor();

check('a login over TLS leads to search, plot and alert', async () => {
	const page = await open('/devices?q=g%C3%B6teborg', {role: null});
	await page.getByLabel('Token').fill(tokens.viewer);
	await page.keyboard.press('Enter');
	await page.getByRole('link', {name: 'oven-0'}).click();
	const logins = (await page.context().cookies()).filter((c) => c.httpOnly);
	assert.deepEqual(logins.map((c) => c.secure), [true]);
	await caption(page, /560 readings .* [1-9]\d* outside the band; [1-9] alert/);
	await page.locator('#messages').getByText('stored', {exact: true}).first().waitFor();
	await page.locator('#anomalies').getByRole('link', {name: 'spike'}).first().click();
	await caption(page, /^2\d\d readings .* [1-9]\d* outside the band/);
	await page.getByRole('link', {name: 'oven-2'}).first().waitFor(); // a peer
});

check('a period that nobody wants any more is not read on', async () => {
	const page = await open('/devices/oven-0?sensor=heat');
	await caption(page, '560 readings');
	const fixed = (url) => url.searchParams.has('to');
	await page.route(fixed, () => {}, {times: 1}); // a store that takes its time
	const earlier = page.getByRole('button', {name: 'Earlier'});
	await Promise.all([page.waitForRequest((r) => fixed(new URL(r.url()))), earlier.click()]);
	await Promise.all([page.waitForEvent('requestfailed', {predicate: (r) => fixed(new URL(r.url())), timeout: 60_000}), page.getByRole('button', {name: 'Reset'}).click()]);
	await caption(page, '560 readings');
});

await run();
