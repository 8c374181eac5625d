// Fills in numbers of devices when the page stands: to count them takes longer than to list the first.
import {getJSON} from './live.js';

for (const el of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll('[data-count]'))) {
	const say = (/** @type {string} */ number) => (el.textContent = (el.dataset.text ?? '#').replace('#', number));
	say('…');
	getJSON(el.dataset.count ?? '').then(
		(count) => say(/** @type {{devices: number}} */ (count).devices.toLocaleString('en')),
		(/** @type {Error} */ err) => {
			say('an unknown number of');
			el.title = err.message;
		},
	);
}
