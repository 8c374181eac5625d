// Drives a real Chromium for e2e/console_test.go, which says in the environment where the nodes are.
import assert from 'node:assert/strict';
import {mkdirSync} from 'node:fs';
import {join} from 'node:path';
import {createInterface} from 'node:readline';
import axe from 'axe-core';
import {chromium} from 'playwright-core';

export {assert};
export const urls = process.env.CONSOLE_URLS.split(',');
export const tokens = JSON.parse(process.env.CONSOLE_TOKENS);

const screenshots = process.env.CONSOLE_SCREENSHOTS;
const patienceMs = 1000 * Number(process.env.CONSOLE_PATIENCE_SECONDS ?? 180); // never a verdict: only the end of a wait for what does not come
const sizes = {desktop: {width: 1280, height: 800}, phone: {width: 360, height: 740}};

const checks = [];
let browser;
let contexts = [];
let complaints = [];

/** Adds a check to those that run() runs, one after the other. */
export function check(name, body) {
	checks.push({name, body});
}

const input = createInterface({input: process.stdin});
const answers = input[Symbol.asyncIterator]();

/** Has the Go test do something, and waits until it has. */
export async function ask(request) {
	console.log(`ask: ${request}`);
	assert.equal((await answers.next()).value, 'done', `the answer to "${request}"`);
}

/**
 * Opens a page in a browser profile of its own. Whatever breaks the content security policy, throws, or is asked of another
 * origin than those of the nodes and `others`, fails the check.
 */
export async function open(path, {role = 'viewer', node = 0, phone = false, dark = false, javaScript = true, others = []} = {}) {
	const context = await browser.newContext({
		baseURL: urls[node], viewport: phone ? sizes.phone : sizes.desktop, colorScheme: dark ? 'dark' : 'light',
		javaScriptEnabled: javaScript, timezoneId: 'Europe/Berlin', locale: 'en-GB', ignoreHTTPSErrors: true, // the authority is the cluster's own
	});
	contexts.push(context);
	context.setDefaultTimeout(patienceMs);
	context.on('weberror', (e) => complaints.push(`thrown: ${e.error().stack}`));
	context.on('console', (m) => /Content Security Policy|Trusted/.test(m.text()) && complaints.push(m.text()));
	context.on('request', (r) => [...urls, ...others].includes(new URL(r.url()).origin) || complaints.push(`asked for ${r.url()}`));
	context.on('response', (r) => r.url().includes('/static/') && r.status() >= 400 && complaints.push(`${r.status()} for ${r.url()}`));
	if (role && tokens[role]) {
		const login = await context.request.post('/login', {form: {token: tokens[role]}, maxRedirects: 0});
		assert.equal(login.status(), 303, `login as ${role}`);
	}
	const page = await context.newPage();
	await page.goto(path);
	return page;
}

async function violations(page, options) {
	if (!await page.evaluate(() => 'axe' in window)) await page.evaluate(axe.source);
	return page.evaluate(async (options) => (await window.axe.run(options)).violations
		.map((v) => `${v.id}: ${v.help}: ${v.nodes.slice(0, 3).map((n) => `${n.target} (${n.failureSummary})`).join('; ')}`), options);
}

/**
 * Demands that axe finds nothing and that nothing sticks out, on a desktop in the light theme and on a phone in the dark one.
 * With CONSOLE_SCREENSHOTS also the other way round, and each is written to NAME-SIZE-THEME.png there.
 */
export async function look(page, name) {
	await page.waitForLoadState();
	const before = page.viewportSize();
	const dark = await page.evaluate(() => matchMedia('(prefers-color-scheme: dark)').matches);
	const looks = [['desktop', 'light'], ['phone', 'dark'], ...screenshots ? [['desktop', 'dark'], ['phone', 'light']] : []];
	for (const [size, colorScheme] of looks) {
		await page.setViewportSize(sizes[size]);
		await page.emulateMedia({colorScheme});
		if (screenshots) {
			mkdirSync(screenshots, {recursive: true});
			await page.screenshot({path: join(screenshots, `${name}-${size}-${colorScheme}.png`), fullPage: true});
		}
		const what = `${name}, ${size}, ${colorScheme}`;
		assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth), 0, `${what}: pixels that stick out`);
		// Without preload, which would fetch the style sheets by a way that the policy has no reason to allow.
		const options = {preload: false, resultTypes: ['violations'], rules: {'target-size': {enabled: true}}};
		const found = await violations(page, options);
		// A live page may have changed under axe's hands: what counts is found twice.
		assert.deepEqual(found.length > 0 ? await violations(page, options) : found, [], `${what}: axe`);
	}
	await page.setViewportSize(before);
	await page.emulateMedia({colorScheme: dark ? 'dark' : 'light'});
}

/** Writes the visible part of a page to manual/NAME.png in CONSOLE_SCREENSHOTS. */
export async function picture(page, name) {
	await page.screenshot({path: join(screenshots, 'manual', `${name}.png`)});
}

/** Does what leads to another page, and waits for all of that one. */
export async function go(page, act) {
	await Promise.all([page.waitForEvent('load'), act()]);
}

/** Counts the pixels of the plot that have a colour of the theme: opaque ones, or those of the band. */
export function painted(page, variable, pale = false) {
	return page.evaluate(async ([variable, pale]) => {
		const want = (await import('/static/theme.js')).color(variable).match(/\d+/g).map(Number);
		const canvas = document.querySelector('.plot canvas'), {data} = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
		let n = 0;
		for (let i = 0; i < data.length; i += 4) n += (pale ? data[i + 3] > 30 && data[i + 3] < 50 : data[i + 3] > 200) && want.every((c, k) => Math.abs(c - data[i + k]) < 12);
		return n;
	}, [variable, pale]);
}

/** Loads a page that is not live again, until it has what a locator finds. */
export async function reloadUntil(page, locator) {
	for (const end = Date.now() + patienceMs; await locator.count() === 0; await page.reload()) {
		assert.ok(Date.now() < end, `no ${locator}`);
		await page.waitForTimeout(200);
	}
}

/** Runs the checks; with CONSOLE_CHECK only those whose name matches that regular expression. */
export async function run() {
	browser = await chromium.launch({
		executablePath: process.env.CONSOLE_CHROMIUM, timeout: patienceMs,
		args: ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync',
			'--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost'],
	});
	for (const {name, body} of checks.filter((c) => c.name.match(process.env.CONSOLE_CHECK ?? ''))) {
		const began = Date.now();
		try {
			await body();
			assert.deepEqual(complaints, []);
			console.log(`ok: ${name} (${Date.now() - began} ms)`);
		} catch (error) {
			process.exitCode = 1;
			console.log(`FAILED: ${name}: ${error.stack}\n${complaints.join('\n')}`);
			for (const page of contexts.flatMap((c) => c.pages())) {
				console.log(`${page.url()} shows:\n${(await page.innerText('body', {timeout: 5000}).catch(String)).slice(0, 2000)}`);
			}
		}
		await Promise.all(contexts.map((c) => c.close()));
		[contexts, complaints] = [[], []];
	}
	await browser.close();
	input.close();
}
