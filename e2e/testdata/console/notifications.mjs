// The receiver on-call accepts notifications and tickets refuses them. The device notifier has an open finding.
import {assert, check, go, look, open, run} from './harness.mjs';

check('an operator tests receivers, and adds and ends a silence', async () => {
	const page = await open('/notifications', {role: 'operator'});
	await page.getByRole('row', {name: /tickets.*failing.*502 Bad Gateway/}).waitFor();
	await page.getByRole('button', {name: 'Send test to on-call'}).click();
	await page.getByText('Receiver on-call accepted the test: 200 OK').waitFor();
	await page.getByRole('button', {name: 'Send test to tickets'}).click();
	await page.getByRole('alert').getByText('502 Bad Gateway').waitFor();
	assert.ok(!(await page.content()).includes('planted-secret'));

	await page.getByLabel('Comment').fill('<b>defrosting</b>');
	await page.getByRole('button', {name: 'Add silence'}).click();
	await page.getByRole('alert').getByText('needs a device').waitFor();
	await page.getByLabel('Groups').fill('freezers, cool*');
	await page.getByRole('button', {name: 'Add silence'}).click();
	await page.getByRole('row', {name: /group freezers or cool\*.*operator.*<b>defrosting<\/b>/}).waitFor();
	await look(page, 'notifications');

	const viewer = await open('/notifications');
	await viewer.getByText('<b>defrosting</b>').waitFor();
	assert.equal(await viewer.getByRole('main').getByRole('button').count(), 0);

	await page.getByRole('button', {name: 'End silence'}).click();
	await page.getByText('No silences.').waitFor();
});

check('an operator acknowledges alerts singly and in bulk, and withdraws that', async () => {
	const page = await open('/alerts', {role: 'operator'});
	const click = (name, role = 'button') => go(page, () => page.getByRole(role, {name}).click());
	await page.getByLabel('Device', {exact: true}).fill('notifier');
	await page.getByLabel('Kind').selectOption('external');
	await click('Apply');
	assert.equal(new URL(page.url()).search, '?kind=external&device=notifier');
	await page.getByLabel('Select page').check();
	await look(page, 'alerts');
	await click('Acknowledge selected');
	await page.getByText('Acknowledged 1 alert.').waitFor();

	await go(page, () => page.locator('tbody th a').click());
	await page.getByText('Acknowledged by operator').waitFor();
	await click('Withdraw acknowledgement');
	await click('Acknowledge');
	await click('← Alerts', 'link');
	await page.getByLabel('Select the alert of notifier').check();
	await click('Unacknowledge');
	page.once('dialog', (d) => d.accept());
	await click('Acknowledge all 1 matching');
	await page.getByRole('row', {name: /notifier.*acknowledged/}).waitFor();
});

await run();
