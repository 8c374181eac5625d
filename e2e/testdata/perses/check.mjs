// node check.mjs NODE_URL CHROMIUM SCREENSHOT shows dashboard.mjs with the readings of TestPersesDashboard.
import assert from 'node:assert/strict';
import {once} from 'node:events';
import {createServer, request} from 'node:http';
import {build} from 'esbuild';
import {chromium} from 'playwright-core';

const [node, executablePath, screenshot] = process.argv.slice(2);
const patienceMs = 180_000;
const {outputFiles} = await build({
	entryPoints: ['dashboard.mjs'], bundle: true, write: false, outdir: 'out', logLevel: 'error', loader: {'.css': 'empty'},
	define: {'process.env.NODE_ENV': '"production"', 'global': 'window'},
	mainFields: ['browser', 'module', 'main'], // one copy of each package, even if some plugin loads it with require
});

// Like the servers of Perses and Grafana, this one forwards queries and adds the credentials of the data source.
const statuses = new Set();
const server = createServer((req, res) => {
	if (req.url.startsWith('/prometheus/')) {
		const upstream = request(node + req.url, {method: req.method, headers: req.headers, auth: `perses:${process.env.SLUICE_TOKEN}`}, (answer) => {
			statuses.add(answer.statusCode);
			answer.pipe(res.writeHead(answer.statusCode, answer.headers));
		});
		req.pipe(upstream);
	} else if (req.url === '/dashboard.js') {
		res.writeHead(200, {'Content-Type': 'text/javascript'}).end(outputFiles[0].contents);
	} else {
		res.writeHead(200, {'Content-Type': 'text/html'}).end('<!doctype html><meta charset="utf-8"><body><script src="/dashboard.js"></script>');
	}
}).listen(0, '127.0.0.1');
await once(server, 'listening');

const browser = await chromium.launch({
	executablePath, timeout: patienceMs,
	args: ['--disable-gpu', '--disable-background-networking', '--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'],
});
try {
	const page = await browser.newPage({viewport: {width: 1400, height: 560}, timezoneId: 'UTC'});
	page.setDefaultTimeout(patienceMs);
	page.on('pageerror', (error) => {
		console.log(error.stack);
		process.exitCode = 1;
		page.close();
	});
	await page.goto(`http://127.0.0.1:${server.address().port}/?start=${Date.UTC(2026, 2, 1)}&end=${Date.UTC(2026, 2, 1, 1, 32)}`);
	for (const text of ['site berlin', 'site oslo', 'site rome', 'freezer-0', 'freezer-3', '970']) {
		await page.getByText(text, {exact: true}).waitFor();
	}
	await page.getByRole('combobox', {name: 'site'}).click();
	await page.getByRole('option', {name: 'rome'}).waitFor();
	assert.deepEqual(await page.getByRole('option').allInnerTexts(), ['berlin', 'oslo', 'rome']);
	await page.getByRole('option', {name: 'rome'}).click();
	await page.getByText('freezer-5', {exact: true}).waitFor();
	assert.equal(await page.getByText(/^freezer-\d$/).count(), 2, 'one series per device');
	assert.deepEqual([...statuses], [200]);
	await page.screenshot({path: screenshot});
} finally {
	await browser.close();
	server.close();
}
