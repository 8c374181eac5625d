// Fills empty fields with what only the browser knows: its time zone, and the address under which it reaches the console.

/** @type {Record<string, string>} */
const known = {zone: Intl.DateTimeFormat().resolvedOptions().timeZone, origin: location.origin};

for (const input of /** @type {NodeListOf<HTMLInputElement>} */ (document.querySelectorAll('input[data-visitor]'))) {
	input.value ||= known[input.dataset.visitor ?? ''];
}
