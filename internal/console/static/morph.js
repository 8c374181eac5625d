// Changes a part of the page into another version of it, and touches only what differs: focus, selection, scrolling,
// what is typed and what is unfolded stay.

/**
 * @param {Node} old
 * @param {Node} fresh
 * @returns {boolean}
 */
function same(old, fresh) {
	return old.nodeName === fresh.nodeName && idOf(old) === idOf(fresh);
}

/**
 * @param {Node} node
 * @returns {string | null} by the attribute: a form has its fields as properties
 */
function idOf(node) {
	return node instanceof Element ? node.getAttribute('id') : null;
}

/**
 * @param {Element} old
 * @param {Element} fresh
 */
function copyAttributes(old, fresh) {
	/** @param {string} name */
	const kept = (name) => name === 'open' || name === 'aria-busy';
	for (const name of old.getAttributeNames()) {
		if (!fresh.hasAttribute(name) && !kept(name) && !old.hasAttribute('data-keep')) old.removeAttribute(name);
	}
	for (const {name, value} of fresh.attributes) {
		if (old.getAttribute(name) !== value && !kept(name)) old.setAttribute(name, value);
	}
}

/**
 * @param {Node} old
 * @param {Node} fresh is taken apart
 */
export function morph(old, fresh) {
	if (!(old instanceof Element && fresh instanceof Element)) {
		if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
		return;
	}
	copyAttributes(old, fresh);
	if (old.hasAttribute('data-keep')) return;
	const wanted = [...fresh.childNodes];
	const ids = new Set(wanted.map(idOf));
	for (const child of [...old.children]) {
		if (idOf(child) !== null && !ids.has(idOf(child))) child.remove();
	}
	const left = [...old.childNodes];
	let next = old.firstChild;
	for (const child of wanted) {
		// Text is taken only where it stands: from further on it would push elements aside, which lose the focus by that.
		const i = child instanceof Element ? left.findIndex((node) => same(node, child)) : left[0] && same(left[0], child) ? 0 : -1;
		if (i < 0) {
			old.insertBefore(child, next);
			continue;
		}
		const [match] = left.splice(i, 1);
		if (match.contains(document.activeElement)) {
			old.append(...left.slice(0, i)); // these make way
			left.push(...left.splice(0, i));
		} else if (match !== next) {
			old.insertBefore(match, next);
		}
		next = match.nextSibling;
		morph(match, child);
	}
	for (const node of left) node.remove();
}
