// A button with data-copy copies the text of the <pre> in its section.
const confirmMs = 2000;

/** @param {Element} button */
async function copy(button) {
	const text = button.closest('section')?.querySelector('pre');
	const label = button.firstChild;
	if (!text || !label) return;
	try {
		await navigator.clipboard.writeText(`${text.textContent}\n`);
		label.nodeValue = 'Copied';
	} catch { // a page without TLS has no clipboard
		getSelection()?.selectAllChildren(text);
		label.nodeValue = 'Selected';
	}
	setTimeout(() => (label.nodeValue = 'Copy'), confirmMs);
}

for (const button of document.querySelectorAll('[data-copy]')) button.addEventListener('click', () => copy(button));
