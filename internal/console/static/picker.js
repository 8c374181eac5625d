// The time picker, which all plots of a page share. A zoom becomes part of the URL and of the browser's history.
import {Dates} from './dates.js';
import {clamped, instant, moved} from './range.js';

/** @import {Range} from './range.js' */
/**
 * @typedef {object} Follower
 * @property {() => ?Range} range that it shows
 * @property {(range: ?Range) => void} show null is the range of the page as it was loaded
 */

const picker = /** @type {?HTMLElement} */ (document.querySelector('.picker'));
const prefix = picker?.dataset.prefix ?? '';
const loaded = new URL(picker?.dataset.url ?? location.href, location.href);
const dates = picker && new Dates(picker);
const preset = picker?.querySelector('[aria-current]');
const links = new Map([.../** @type {NodeListOf<HTMLAnchorElement>} */ (document.querySelectorAll('a[data-ranged]'))].map((a) => [a, a.search]));

/** @type {Follower[]} */
const followers = [];
/** @type {?Range} */
let zoomed = null;
let shownSearch = location.search;

/** @param {Follower} follower */
export function follow(follower) {
	followers.push(follower);
}

/**
 * @param {string} search
 * @param {?Range} range
 * @param {string} [before] the prefix of the parameters
 * @returns {string} the parameters with that range; they keep their period, to which a reset returns
 */
export function withRange(search, range, before = '') {
	const query = new URLSearchParams(search);
	if (range) {
		query.set(`${before}from`, instant(range[0]));
		query.set(`${before}to`, instant(range[1]));
	}
	return query.toString();
}

/**
 * Changes the range of all plots. The document gets the event "sluice:range" with the range as its detail.
 * @param {?Range} range null is that of the page as it was loaded
 */
export function zoom(range) {
	const url = new URL(loaded);
	url.search = withRange(loaded.search, range, prefix);
	if (followers.length === 0) { // the node renders the timeline of a device
		location.assign(url);
		return;
	}
	zoomed = range;
	if (url.href !== location.href) history.pushState(null, '', url);
	shownSearch = location.search;
	dates?.show(range);
	if (range) preset?.removeAttribute('aria-current');
	else preset?.setAttribute('aria-current', 'page');
	for (const [a, search] of links) a.search = withRange(search, range);
	document.dispatchEvent(new CustomEvent('sluice:range', {detail: range}));
	for (const follower of followers) follower.show(range);
}

/** Undoes the zoom. Without one, it drops the dates with which the page was loaded. */
function reset() {
	const undated = new URL(loaded);
	undated.searchParams.delete(`${prefix}from`);
	undated.searchParams.delete(`${prefix}to`);
	if (!zoomed && undated.searchParams.size < loaded.searchParams.size) location.assign(undated);
	else zoom(null);
}

/** @returns {?Range} */
function shownRange() {
	const {from, to} = /** @type {?HTMLElement} */ (document.querySelector('.timeline'))?.dataset ?? {};
	if (from && to) return [Date.parse(from), Date.parse(to)];
	return zoomed ?? followers.map((f) => f.range()).find(Boolean) ?? null;
}

/** @param {string} [how] */
function move(how) {
	const range = shownRange();
	if (how === 'reset') reset();
	else if (range) zoom(moved(range, how));
}

/** @param {Dates} fields an empty end is the present */
function showDates(fields) {
	const [start, end] = fields.inputs;
	const from = fields.timeOf(start);
	const to = fields.timeOf(end) ?? Date.now();
	start.setCustomValidity(from === null || from >= to ? 'Enter a start that is before the end.' : '');
	if (start.reportValidity() && end.reportValidity() && from !== null) zoom(clamped(from, to));
}

for (const button of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll('.picker [data-move]'))) {
	button.addEventListener('click', () => move(button.dataset.move));
}

const apply = picker?.querySelector('[data-dates]');
if (dates && apply) {
	apply.addEventListener('click', () => showDates(dates));
	for (const input of dates.inputs) {
		input.addEventListener('keydown', (e) => e.key === 'Enter' && showDates(dates));
		input.addEventListener('input', () => dates.inputs[0].setCustomValidity(''));
	}
}

for (const form of /** @type {NodeListOf<HTMLFormElement>} */ (document.querySelectorAll('form[data-ranged]'))) {
	form.addEventListener('formdata', ({formData}) => {
		for (const [name, value] of new URLSearchParams(withRange('', zoomed))) formData.set(name, value);
	});
}

// The node applies the range of an earlier entry of the history.
window.addEventListener('popstate', () => location.search !== shownSearch && location.reload());
