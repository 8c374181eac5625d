// A form with a period and two dates. The dates are in the zone of the browser, but UTC in the URL.
import {instant} from './range.js';
import {local} from './times.js';

/** @import {Range} from './range.js' */

/**
 * Also keeps empty fields out of the URL.
 * @param {HTMLFormElement} form
 * @returns {(range: ?Range) => void} puts a range into the fields
 */
export function localizeDates(form) {
	const period = /** @type {HTMLSelectElement} */ (form.querySelector('[name=period]'));
	const dates = [.../** @type {NodeListOf<HTMLInputElement>} */ (form.querySelectorAll('[type=datetime-local]'))];
	const originalPeriod = period.value;

	/** @type {Map<string, number>} times by the value of their field, which lacks milliseconds and is ambiguous when summer time ends */
	const exact = new Map();

	/** @param {?Range} range null is that of the page as it was loaded */
	function showDates(range) {
		period.value = range ? '' : originalPeriod;
		dates.forEach((input, i) => {
			const time = range ? range[i] : Date.parse(`${input.defaultValue}Z`);
			input.value = range || input.defaultValue ? local(new Date(time)).replace(' ', 'T') : '';
			exact.set(input.name + input.value, time);
		});
	}

	period.addEventListener('change', () => period.value && dates.forEach((input) => (input.value = '')));
	for (const input of dates) input.addEventListener('input', () => input.value && (period.value = ''));

	form.addEventListener('formdata', ({formData}) => {
		for (const input of dates) if (input.value) formData.set(input.name, instant(exact.get(input.name + input.value) ?? new Date(input.value).getTime()));
		for (const name of new Set(formData.keys())) {
			const values = formData.getAll(name).filter(Boolean);
			formData.delete(name);
			for (const value of values) formData.append(name, value);
		}
	});

	for (const note of form.querySelectorAll('.utc')) note.remove();
	showDates(null);
	return showDates;
}
