// The Alerts page: dates in the zone of the browser, and the selection of rows.
import {localizeDates} from './dates.js';

/** @returns {HTMLInputElement[]} */
const boxes = () => [.../** @type {NodeListOf<HTMLInputElement>} */ (document.querySelectorAll('#alert-rows input:enabled'))];

/** While rows are selected, the table is not refreshed: newer alerts would push them off the page. */
function showSelection() {
	const all = boxes(), selected = all.filter((box) => box.checked).length;
	document.getElementById('alert-rows')?.toggleAttribute('data-keep', selected > 0);
	for (const button of document.querySelectorAll('[data-needs-selection]')) button.toggleAttribute('disabled', selected === 0);
	const page = document.getElementById('select-page');
	if (page instanceof HTMLInputElement) {
		page.checked = selected > 0 && selected === all.length;
		page.indeterminate = selected > 0 && selected < all.length;
	}
}

document.addEventListener('change', ({target}) => {
	if (target instanceof HTMLInputElement && target.id === 'select-page') {
		for (const box of boxes()) box.checked = target.checked;
	}
	showSelection();
});
document.addEventListener('sluice:refresh', showSelection);
window.addEventListener('pageshow', showSelection); // the browser may have restored a selection

localizeDates(/** @type {HTMLFormElement} */ (document.getElementById('alert-filters')));
