// Dark and light. A choice is kept in a cookie, so that the next page comes in it and does not flash.
const root = document.documentElement;
const system = matchMedia('(prefers-color-scheme: dark)');
const yearSeconds = 365 * 24 * 3600;

/** @returns {boolean} */
function isDark() {
	return root.dataset.theme ? root.dataset.theme === 'dark' : system.matches;
}

/**
 * The present value of a colour of the style sheet, in a form that a canvas takes.
 * @param {string} variable such as "--accent"
 * @returns {string}
 */
export function color(variable) {
	const probe = document.body.appendChild(document.createElement('span'));
	probe.style.color = `var(${variable})`;
	const value = getComputedStyle(probe).color;
	probe.remove();
	return value;
}

/** Makes the button work. The document gets the event "sluice:theme" at each change. */
export function offerThemes() {
	const button = document.getElementById('theme');
	if (!button) return;
	const changed = () => {
		button.setAttribute('aria-pressed', String(isDark()));
		document.dispatchEvent(new Event('sluice:theme'));
	};
	button.addEventListener('click', () => {
		const dark = !isDark();
		const own = dark !== system.matches; // who returns to the theme of the system follows it again
		root.dataset.theme = own ? (dark ? 'dark' : 'light') : '';
		document.cookie = `sluice-theme=${root.dataset.theme}; Path=/; SameSite=Lax; Max-Age=${own ? yearSeconds : 0}`;
		changed();
	});
	system.addEventListener('change', changed);
	button.setAttribute('aria-pressed', String(isDark()));
	button.hidden = false;
}
