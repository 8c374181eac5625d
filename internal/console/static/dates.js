// Fields for dates, optionally with a select element for a period. The dates are in the zone of the browser, but UTC in the URL.
import {instant} from './range.js';
import {local} from './times.js';

/** @import {Range} from './range.js' */

export class Dates {
	/** @type {Map<string, number>} times by the value of their field, which lacks milliseconds and is ambiguous when summer time ends */
	#exact = new Map();
	#period;
	#originalPeriod;
	inputs;

	/** @param {HTMLElement} root contains the fields; their form then also keeps empty fields out of the URL */
	constructor(root) {
		const period = /** @type {?HTMLSelectElement} */ (root.querySelector('select[name=period]'));
		this.#period = period;
		this.#originalPeriod = period?.value ?? '';
		this.inputs = [.../** @type {NodeListOf<HTMLInputElement>} */ (root.querySelectorAll('[type=datetime-local]'))];
		period?.addEventListener('change', () => period.value && this.inputs.forEach((input) => (input.value = '')));
		for (const input of this.inputs) input.addEventListener('input', () => period && input.value && (period.value = ''));
		root.closest('form')?.addEventListener('formdata', ({formData}) => this.#submit(formData));
		for (const note of root.querySelectorAll('.utc')) note.remove();
		this.show(null);
	}

	/** @param {?Range} range null is that of the page as it was loaded */
	show(range) {
		if (this.#period) this.#period.value = range ? '' : this.#originalPeriod;
		this.inputs.forEach((input, i) => {
			const time = range ? range[i] : Date.parse(`${input.defaultValue}Z`);
			input.value = range || input.defaultValue ? local(new Date(time)).replace(' ', 'T') : '';
			this.#exact.set(input.name + input.value, time);
		});
	}

	/**
	 * @param {HTMLInputElement} input
	 * @returns {?number} null if the field is empty
	 */
	timeOf(input) {
		return input.value ? this.#exact.get(input.name + input.value) ?? new Date(input.value).getTime() : null;
	}

	/** @param {FormData} formData */
	#submit(formData) {
		for (const input of this.inputs) {
			const time = this.timeOf(input);
			if (time !== null) formData.set(input.name, instant(time));
		}
		for (const name of new Set(formData.keys())) {
			const values = formData.getAll(name).filter(Boolean);
			formData.delete(name);
			for (const value of values) formData.append(name, value);
		}
	}
}

/** @param {HTMLFormElement} form */
export function localizeDates(form) {
	new Dates(form);
}
