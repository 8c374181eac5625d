// A plot of several series, with its legend. chart.js draws.
import {Chart, tones} from './chart.js';
import {getJSON} from './live.js';
import {clamped, keyed} from './range.js';
import {local} from './times.js';

/** @import {Outcome} from './panels.js' */
/** @import {Range} from './range.js' */
/**
 * The type lines of lines.go. Times are milliseconds.
 * @typedef {object} Lines
 * @property {number} from
 * @property {number} to
 * @property {number} step
 * @property {boolean} live
 * @property {{label: string, rows: [time: number, value: number][]}[]} lines
 * @property {string[]} notes
 */

/** @param {number} value */
const brief = (value) => String(Number(value.toPrecision(Math.min(15, Math.max(5, Math.ceil(Math.log10(Math.abs(value) + 1)) + 1)))));

export class Comparison {
	/** @type {?Lines} */ #data = null;
	/** @type {number[]} */ #times = [];
	/** @type {?number} */ #pointed = null;
	/** @type {?string} */ #alone = null; // label of the only line that is shown
	#figure;
	#chart;

	/**
	 * @param {HTMLElement} figure
	 * @param {(range: Range) => void} zoom
	 */
	constructor(figure, zoom) {
		this.#figure = figure;
		const area = this.#part('.plot-area');
		this.#chart = new Chart(area, {sensor: '', lines: true}, (i) => this.#point(i === null ? null : this.#times[i]), (from, to) => zoom(clamped(from, to)));
		area.addEventListener('keydown', (e) => {
			const i = keyed(e, this.#times, this.#pointed);
			if (i === null) return;
			this.#chart.pointAt(this.#times[i]);
			this.#point(this.#times[i]);
		});
		area.addEventListener('focus', () => this.#part('.legend').setAttribute('aria-live', 'polite'));
		area.addEventListener('blur', () => this.#part('.legend').removeAttribute('aria-live'));
	}

	/** @param {string} selector */
	#part(selector) {
		return /** @type {HTMLElement} */ (this.#figure.querySelector(selector));
	}

	/** @returns {?Range} */
	get range() {
		return this.#data && [this.#data.from, this.#data.to];
	}

	/**
	 * @param {string} url
	 * @param {AbortSignal} signal
	 * @returns {Promise<Outcome>}
	 */
	async read(url, signal) {
		const data = /** @type {Lines} */ (await getJSON(url, signal));
		this.#show(data);
		const notes = data.lines.length === 0 ? ['No data in this period.', ...data.notes] : data.notes;
		return {live: data.live, step: data.step, caption: notes.join(' ')};
	}

	clear() {
		this.#show(null);
	}

	/** @param {?Lines} data */
	#show(data) {
		this.#data = data;
		this.#legend();
		this.#draw();
	}

	#legend() {
		const labels = (this.#data?.lines ?? []).map((l) => l.label), list = this.#part('.legend');
		if (!labels.includes(this.#alone ?? '')) this.#alone = null;
		if (JSON.stringify(labels) === list.dataset.labels) return; // keeps the focus
		list.dataset.labels = JSON.stringify(labels);
		list.replaceChildren(...labels.map((label, i) => {
			const item = document.createElement('li'), button = item.appendChild(document.createElement('button'));
			button.append(Object.assign(document.createElement('span'), {textContent: label}), ' ', document.createElement('b'));
			Object.assign(button, {type: 'button', title: 'Show only this series, or all again', className: `dash-${Math.floor(i / tones) % 3}`});
			button.style.setProperty('--tone', `var(--series-${i % tones})`);
			button.addEventListener('click', () => {
				this.#alone = this.#alone === label ? null : label;
				this.#draw();
			});
			return item;
		}));
	}

	#draw() {
		const all = this.#data?.lines ?? [];
		const lines = all.map((l, index) => ({...l, index})).filter((l) => this.#alone === null || l.label === this.#alone);
		this.#times = [...new Set(lines.flatMap((l) => l.rows.map((r) => r[0])))].sort((a, b) => a - b);
		this.#chart.show({rows: [], anomalies: [], peers: [], lines, times: this.#times, range: this.range, step: this.#data?.step ?? 0});
		this.#figure.querySelectorAll('.legend button').forEach((button, i) => button.setAttribute('aria-pressed', String(all[i].label === this.#alone)));
		this.#point(this.#times.includes(this.#pointed ?? NaN) ? this.#pointed : null);
	}

	/** @param {?number} time null shows the last value of each line */
	#point(time) {
		this.#pointed = time;
		const lines = this.#data?.lines ?? [];
		this.#part('.plot-reading').textContent = lines.length === 0 ? '' : time === null ? 'Last values' : local(new Date(time));
		this.#figure.querySelectorAll('.legend b').forEach((element, i) => {
			const rows = lines[i]?.rows ?? [], row = time === null ? rows.at(-1) : rows.find((r) => r[0] === time);
			element.textContent = row ? brief(row[1]) : '–';
		});
	}
}
