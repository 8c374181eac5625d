// The box beside the pointer that names a line of a plot and its value.

/** @typedef {{time: string, name: string, text: string, tone?: string}} Tip tone is a CSS colour */

const gap = 14; // pixels between the pointer and the box

export class Tooltip {
	#box = document.createElement('div');
	#time = this.#box.appendChild(document.createElement('small'));
	#name = this.#box.appendChild(document.createElement('span'));
	#text = this.#box.appendChild(document.createElement('b'));
	#area;

	/** @param {HTMLElement} area of a plot, within which the box stays */
	constructor(area) {
		this.#area = area;
		this.#box.className = 'plot-tip';
		this.#box.hidden = true;
		this.#box.setAttribute('aria-hidden', 'true'); // the text below the plot has the same values
		area.append(this.#box);
	}

	hide() {
		this.#box.hidden = true;
	}

	/**
	 * @param {Tip} tip
	 * @param {number} x of the pointer within the area
	 * @param {number} y
	 */
	show(tip, x, y) {
		const box = this.#box;
		this.#time.textContent = tip.time;
		this.#name.textContent = tip.name;
		this.#text.textContent = tip.text;
		box.style.setProperty('--tone', tip.tone ?? 'var(--accent)');
		box.hidden = false;
		/** @type {(at: number, size: number, room: number) => number} after the pointer if it fits, otherwise before */
		const place = (at, size, room) => Math.max(0, at + gap + size <= room ? at + gap : at - gap - size);
		const left = place(x, box.offsetWidth, this.#area.clientWidth);
		const top = place(y, box.offsetHeight, this.#area.clientHeight);
		box.style.translate = `${left}px ${top}px`;
	}
}
