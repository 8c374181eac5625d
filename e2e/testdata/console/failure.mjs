// A node dies under an open page.
import {ask, assert, check, look, open, run, urls} from './harness.mjs';

check('a page says that its node is gone, and another node takes the login and says what to do', async () => {
	const page = await open('/', {node: 2});
	await page.getByRole('button', {name: 'Live', exact: true}).waitFor();
	await page.locator('#nodes a', {hasText: 'n1'}).waitFor({state: 'attached'});
	await ask('kill');
	await page.getByRole('alert').getByText('Node n2 is unreachable. Showing data from').waitFor();
	await page.getByRole('button', {name: 'Not live'}).waitFor();
	if (process.env.CONSOLE_SCREENSHOTS) await look(page, 'gone');

	const other = await page.context().newPage();
	const way = await page.getByRole('link', {name: /Go to n[01]/}).first().getAttribute('href');
	assert.ok([`${urls[0]}/`, `${urls[1]}/`].includes(way), way);
	await other.goto(way);
	const alarm = other.getByRole('listitem').filter({hasText: /Node n2 \(zone c\) is (suspect|dead)/});
	await alarm.getByText('sluice nodes evict n2').waitFor();
	assert.match(await alarm.getByRole('link').getAttribute('href'), /runbooks\/node-lost\.md$/);
	await look(other, 'alarm');
	await other.getByRole('link', {name: 'Shard details'}).click();
	await other.getByText('2 of 3 replicas').first().waitFor();
	await look(other, 'shards');
	await other.close();

	await ask('start');
	await page.getByRole('button', {name: 'Live', exact: true}).waitFor();
	assert.equal(await page.innerText('#trouble'), '');
});

await run();
