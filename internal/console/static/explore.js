// The form of the Explore page.
import {withRange} from './picker.js';

/** @import {Range} from './range.js' */

const form = /** @type {HTMLFormElement} */ (document.getElementById('query'));
const saved = /** @type {?HTMLInputElement} */ (document.querySelector('#save [name=query]'));
const savedQuery = saved?.value ?? '';

document.addEventListener('sluice:range', (event) => {
	if (saved) saved.value = withRange(savedQuery, /** @type {CustomEvent<?Range>} */ (event).detail);
});

form.addEventListener('keydown', (e) => e.key === 'Enter' && (e.ctrlKey || e.metaKey) && form.requestSubmit());

// Days and bars follow the visitor's zone, unless another is typed. A zone alone would turn the latest values into aggregates.
form.addEventListener('formdata', ({formData}) => {
	const daily = /(d|w|mo)$/.test(String(formData.get('step') ?? '').trim());
	if (form.querySelector('[name=tz]') && !formData.get('tz') && (daily || formData.get('type') === 'bars')) {
		formData.set('tz', Intl.DateTimeFormat().resolvedOptions().timeZone);
	}
});

// On a phone, the fields would push the result off the first screen.
if (document.getElementById('result') && matchMedia('(max-width: 760px)').matches) document.getElementById('fields')?.removeAttribute('open');
