// What every page does. All of it is in addition: links and forms work without.
import {keepFresh} from './live.js';
import {showProgress} from './progress.js';
import {offerThemes} from './theme.js';
import {localizeTimes, nameZone} from './times.js';

/**
 * The key "/" goes to the search field of the page, or else to that of the bar, and Escape closes a menu.
 * @param {KeyboardEvent} event
 */
function onKey(event) {
	const typing = event.target instanceof Element && event.target.matches('input, textarea, select');
	const search = document.querySelector('input[type=search]') ?? document.querySelector('#find input');
	if (event.key === '/' && !typing && !event.ctrlKey && !event.metaKey && search instanceof HTMLInputElement) {
		event.preventDefault();
		search.closest('#find')?.setAttribute('open', '');
		search.focus();
		search.select();
	} else if (event.key === 'Escape') {
		document.querySelector('.menu[open]')?.querySelector('summary')?.focus();
		closeMenus(null);
	}
}

/** @param {EventTarget | null} except what the menu that stays open contains */
function closeMenus(except) {
	for (const menu of document.querySelectorAll('.menu[open]')) {
		if (!(except instanceof Node && menu.contains(except))) menu.removeAttribute('open');
	}
}

document.addEventListener('keydown', onKey);
document.getElementById('find')?.addEventListener('toggle', () => {
	const field = document.querySelector('#find[open] input');
	if (field instanceof HTMLInputElement) field.focus();
});
document.addEventListener('click', (event) => closeMenus(event.target));
document.addEventListener('focusin', (event) => closeMenus(event.target));

// The frame of a slow page has left before its title, or its other address, was known.
document.title = document.querySelector('main')?.dataset.title ?? document.title;
const follow = document.querySelector('a[data-follow]');
if (follow instanceof HTMLAnchorElement) location.replace(follow.href);

offerThemes();
nameZone();
localizeTimes(document);
showProgress();
keepFresh();
