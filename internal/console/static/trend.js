// Draws beside a figure what it has been since the page was opened.
const pointsMax = 60; // two minutes

/** @type {WeakMap<Element, number[]>} */
const histories = new WeakMap();

/**
 * @param {string} name
 * @param {string} points
 * @returns {Element}
 */
function shape(name, points) {
	const element = document.createElementNS('http://www.w3.org/2000/svg', name);
	element.setAttribute('points', points);
	return element;
}

function draw() {
	for (const svg of document.querySelectorAll('svg.trend')) {
		const values = [...histories.get(svg) ?? [], Number(svg.getAttribute('data-value')) || 0].slice(-pointsMax);
		histories.set(svg, values);
		const top = Math.max(...values);
		if (values.length < 2 || top === 0) {
			svg.replaceChildren();
			continue;
		}
		const points = values.map((value, i) => `${i / (values.length - 1)},${1 - 0.8 * value / top}`).join(' ');
		svg.setAttribute('viewBox', '0 0 1 1');
		svg.setAttribute('preserveAspectRatio', 'none');
		svg.replaceChildren(shape('polygon', `0,1 ${points} 1,1`), shape('polyline', points));
	}
}

draw();
document.addEventListener('sluice:refresh', draw);
