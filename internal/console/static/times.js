// Pages come with times in UTC. Here they get the zone of the browser, and keep UTC, which logs have, as their title.

/**
 * @param {Date} date
 * @returns {string} as 2026-01-23 16:24:46
 */
export function local(date) {
	return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19).replace('T', ' ');
}

/** @param {ParentNode} root */
export function localizeTimes(root) {
	for (const element of root.querySelectorAll('time')) {
		const date = new Date(element.dateTime);
		if (Number.isNaN(date.getTime())) continue;
		element.title = element.dateTime;
		if (!element.classList.contains('ago')) element.textContent = local(date);
	}
}

/** Says in the footer which zone that is. */
export function nameZone() {
	document.getElementById('zone')?.replaceChildren(`Times are in ${Intl.DateTimeFormat().resolvedOptions().timeZone}`);
}
