// The pictures of the manual, over the fleet of consolepictures_test.go.
import {assert, check, go, open, painted, picture, reloadUntil, run} from './harness.mjs';

check('an anomaly has its band', async () => {
	const page = await open('/alerts?device=freezer-07', {role: 'operator'});
	const alert = page.getByRole('link', {name: /of temperature/}).first();
	await reloadUntil(page, alert);
	await go(page, () => alert.click());
	await page.locator('[aria-busy=false] figcaption').waitFor();
	assert.ok(await painted(page, '--accent', true) > 1000, 'the band');
	await picture(page, 'anomaly');
});

check('the overview names the alert', async () => {
	const page = await open('/');
	await page.getByText('freezer-07').first().waitFor();
	await picture(page, 'console');
});

await run();
