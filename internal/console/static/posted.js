// Keeps a page live that answers a form. It takes the address in data-address, so that a reload does not post the form again.
import {every, getPage} from './live.js';
import {morph} from './morph.js';

const address = document.querySelector('[data-address]')?.getAttribute('data-address');

/** @param {string} url */
async function refresh(url) {
	const page = await getPage(url);
	for (const old of document.querySelectorAll('[data-live]')) {
		const fresh = page.getElementById(old.id);
		if (fresh) morph(old, fresh);
	}
}

if (address && 'posted' in document.body.dataset) {
	history.replaceState(null, '', address);
	if (document.querySelector('[data-live]')) every(() => refresh(address));
}
