// Shows that a link or a form waits for its answer, asks before what cannot be undone, and sends a form once.
const showAfterMs = 300;
// A second click within this time is a slip. Later it is meant: no event tells of a request that the user has stopped.
const slipMs = 3000;
const waitMaxMs = 65_000; // a node has answered by then

let timer = 0;

/** @param {string} text */
function say(text) {
	document.getElementById('progress')?.replaceChildren(text);
}

function end() {
	clearTimeout(timer);
	say('');
	for (const form of document.querySelectorAll('form[aria-busy]')) form.removeAttribute('aria-busy');
}

function begin() {
	const began = performance.now();
	const tick = () => {
		const waited = performance.now() - began;
		if (waited > waitMaxMs) return end();
		say(`Waiting for ${document.body.dataset.node}…${waited < 2000 ? '' : ` ${Math.floor(waited / 1000)} s`}`);
		timer = setTimeout(tick, 1000);
	};
	clearTimeout(timer);
	timer = setTimeout(tick, showAfterMs);
}

/** @type {WeakMap<HTMLFormElement, number>} */
const sentAt = new WeakMap();

/** @param {SubmitEvent} event */
function onSubmit(event) {
	const form = event.target;
	if (!(form instanceof HTMLFormElement) || event.defaultPrevented) return;
	const slip = form.hasAttribute('aria-busy') && performance.now() - (sentAt.get(form) ?? 0) < slipMs;
	const question = event.submitter?.dataset.confirm ?? form.dataset.confirm;
	if (slip || (question && !confirm(question))) return event.preventDefault();
	if ((event.submitter?.getAttribute('formmethod') ?? form.getAttribute('method')) === 'post') form.setAttribute('aria-busy', 'true');
	sentAt.set(form, performance.now());
	begin();
}

/** @param {MouseEvent} event */
function onClick(event) {
	const link = event.target instanceof Element ? event.target.closest('a') : null;
	const elsewhere = event.ctrlKey || event.metaKey || event.shiftKey || event.altKey || link?.target || link?.hasAttribute('data-download'); // not "download", which would hide an error page
	if (link?.origin === location.origin && !link.hash && !elsewhere && !event.defaultPrevented) begin();
}

export function showProgress() {
	document.addEventListener('submit', onSubmit);
	document.addEventListener('click', onClick);
	document.addEventListener('keydown', (event) => event.key === 'Escape' && end());
	addEventListener('pagehide', end); // the Back button may show this page again
}
