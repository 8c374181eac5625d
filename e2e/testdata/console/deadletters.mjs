// On a cluster without authentication, whose database has refused a reading of 7000 from r2.
import {createServer} from 'node:http';
import {once} from 'node:events';
import {assert, check, look, open, run, urls} from './harness.mjs';

check('a page of another site cannot post to an open cluster; its own corrects a dead letter', async () => {
	const page = await open('/deadletters?device=r2');
	await page.getByRole('row', {name: /r2.*plausible/}).waitFor();
	await look(page, 'deadletters');
	await page.getByRole('link', {name: 'Correct'}).click();
	await page.getByLabel('Value').waitFor();

	const site = createServer((_, res) => res.setHeader('Content-Type', 'text/html')
		.end(`<form method="post" action="${page.url()}"><button name="do" value="drop">Win</button></form>`)).listen(0, '127.0.0.1');
	await once(site, 'listening');
	try {
		const origin = `http://127.0.0.1:${site.address().port}`; // the same site to cookies
		const other = await open(origin, {others: [origin]});
		const [answer] = await Promise.all([other.waitForResponse((r) => r.url().startsWith(urls[0])), other.getByRole('button').click()]);
		assert.equal(answer.status(), 403);
	} finally {
		site.close().closeAllConnections();
	}

	assert.equal(await page.getByLabel('Value').inputValue(), '7000');
	await page.getByRole('button', {name: 'Replay unchanged'}).click();
	await page.getByRole('alert').getByText('plausible').waitFor();
	await page.getByRole('button', {name: 'Replay with these corrections'}).click();
	await page.getByRole('alert').getByText('so the dead letter was kept').waitFor();
	await look(page, 'deadletter');
	await page.getByLabel('Value').fill('70.25');
	await page.getByLabel('Value').press('Enter');
	await page.getByText('was replaced by the corrected reading').waitFor();
});

await run();
