// Keeps a page fresh by asking again, and says so when that fails. Not a stream: without TLS a browser has six connections
// to a host, which six tabs would hold.
import {morph} from './morph.js';
import {local, localizeTimes} from './times.js';

const beatMs = 2000;
const beatMaxMs = 30_000;
const silentMs = 5000; // without an answer for so long, the page says that it waits
const giveUpMs = 65_000; // a node that runs has answered by then

/** What a node has answered in place of a success; the status is 0 if it has not. */
export class Failure extends Error {
	/**
	 * @param {string} message
	 * @param {number} status
	 */
	constructor(message, status) {
		super(message);
		this.status = status;
	}
}

const node = document.body.dataset.node;
const button = document.getElementById('pause');
/** @type {Map<object, {failure: Failure, since: Date}>} by task */
const troubles = new Map();
/** @type {Set<() => void>} tasks that wait for the page to be looked at */
const resting = new Set();
let paused = false;
let tasks = 0;

/**
 * @param {string} url
 * @param {AbortSignal} [unwanted]
 * @returns {Promise<string>}
 */
async function getText(url, unwanted) {
	const signal = AbortSignal.any([AbortSignal.timeout(giveUpMs), ...unwanted ? [unwanted] : []]);
	let response, text;
	try {
		response = await fetch(url, {headers: {'Sluice-Refresh': '1'}, redirect: 'manual', signal});
		text = await response.text();
	} catch {
		throw new Failure(`Node ${node} is unreachable`, 0);
	}
	if (response.ok) return text;
	if (response.type === 'opaqueredirect') throw new Failure('A proxy requires authentication', 401);
	if (response.headers.get('Content-Type') !== 'application/problem+json') throw new Failure(`Node ${node} is unreachable: a proxy returned ${response.status}`, 0);
	throw new Failure(JSON.parse(text).detail, response.status);
}

/**
 * @param {string} url of a page of the console that answers with JSON
 * @param {AbortSignal} [unwanted]
 * @returns {Promise<any>}
 */
export async function getJSON(url, unwanted) {
	return JSON.parse(await getText(url, unwanted));
}

/**
 * @param {string} text
 * @param {string} href
 * @returns {HTMLAnchorElement}
 */
function link(text, href) {
	return Object.assign(document.createElement('a'), {textContent: text, href});
}

/** @param {number} status */
function isRefusal(status) {
	return status === 401 || status === 403;
}

/** Shows the state of all tasks. */
function show() {
	const [trouble] = troubles.values();
	const [text, tone] = paused ? ['Paused', 'warn'] : trouble ? ['Not live', 'bad'] : ['Live', 'ok'];
	if (button) Object.assign(button, {hidden: false, textContent: text, className: tone});
	document.body.classList.toggle('stale', Boolean(trouble));
	const banner = document.getElementById('trouble');
	if (!trouble) return banner?.replaceChildren();
	const {failure, since} = trouble;
	const what = isRefusal(failure.status) ? 'Your session has ended' : failure.message[0].toUpperCase() + failure.message.slice(1);
	const sentence = `${what}. Showing data from ${local(since)}.`;
	if (banner?.firstChild?.textContent === sentence) return; // a screen reader would read it again
	const others = [...document.querySelectorAll('#nodes a:not([aria-current])')].slice(0, 4);
	const ways = isRefusal(failure.status) ? [link('Log in', location.pathname + location.search)]
		: failure.status === 0 ? others.map((a) => link(`Go to ${a.textContent}`, a.getAttribute('href') ?? '')) : [];
	banner?.replaceChildren(sentence, ...ways.flatMap((a) => [' ', a]));
}

function wake() {
	for (const run of [...resting]) {
		resting.delete(run);
		run();
	}
}

/**
 * Runs a task again and again while the page is looked at: every two seconds, or so that it takes a fifth of the time at most.
 * What it throws is shown, until it succeeds.
 * @param {() => Promise<void>} task
 * @param {number} [firstMs] until the first run
 */
export function every(task, firstMs = 0) {
	let since = new Date();
	/** @param {Failure} failure */
	const report = (failure) => {
		troubles.set(task, {failure, since});
		show();
	};
	const run = async () => {
		if (paused || document.hidden) return void resting.add(run);
		const began = performance.now();
		const slow = setTimeout(() => troubles.has(task) || report(new Failure(`Node ${node} is slow or unreachable`, 0)), silentMs);
		let wait = beatMs;
		try {
			await task();
			since = new Date();
			wait = Math.min(Math.max(beatMs, 4 * (performance.now() - began)), troubles.has(task) ? 2 * beatMs : beatMaxMs);
			troubles.delete(task);
			show();
		} catch (error) {
			const failure = error instanceof Failure ? error : new Failure(String(error), 500);
			report(failure);
			if (isRefusal(failure.status)) return; // each further try would count as a bad token
			if (failure.status !== 0) wait = Math.min(Math.max(beatMs, performance.now() - began), beatMaxMs); // what took too long gets a rest
		} finally {
			clearTimeout(slow);
		}
		setTimeout(run, wait);
	};
	setTimeout(run, firstMs);
	if (tasks++ === 0) {
		document.addEventListener('visibilitychange', wake);
		button?.addEventListener('click', () => {
			paused = !paused;
			show();
			wake();
		});
	}
	show();
}

/** @type {{createHTML(text: string): string} | undefined} the only one that the content security policy allows */
const policy = /** @type {any} */ (window).trustedTypes?.createPolicy('page', {createHTML: (/** @type {string} */ text) => text});

/**
 * @param {string} url of a page of the console
 * @param {AbortSignal} [unwanted]
 * @returns {Promise<Document>}
 */
export async function getPage(url, unwanted) {
	const text = await getText(url, unwanted);
	const page = new DOMParser().parseFromString(policy?.createHTML(text) ?? text, 'text/html');
	localizeTimes(page);
	return page;
}

/** Brings the elements with data-live up to date. The document gets the event "sluice:refresh" then. */
async function refresh() {
	const page = await getPage(location.href);
	if (paused) return;
	for (const old of document.querySelectorAll('[data-live], #nodes')) {
		const fresh = page.getElementById(old.id);
		if (fresh) morph(old, fresh);
	}
	document.dispatchEvent(new Event('sluice:refresh'));
}

/** Loads a page that has failed again, as soon as it would be another. */
async function retry() {
	try {
		await getText(location.href);
	} catch (error) {
		if (!(error instanceof Failure) || error.status === 0) throw error;
		if (error.status === 503) return;
	}
	location.reload();
}

export function keepFresh() {
	if ('posted' in document.body.dataset) return;
	if (document.querySelector('[data-retry]')) every(retry, beatMs);
	else if (document.querySelector('[data-live]')) every(refresh, beatMs);
}
