// A plot of several series, with its legend. chart.js draws.
import {Chart, brief, tones} from './chart.js';
import {getJSON} from './live.js';
import {clamped, keyed} from './range.js';
import {local} from './times.js';

/** @import {Threshold} from './chart.js' */
/** @import {Outcome} from './panels.js' */
/** @import {Range} from './range.js' */
/** @import {Tip} from './tooltip.js' */
/**
 * The type lines of lines.go. Times are milliseconds.
 * @typedef {object} Lines
 * @property {number} from
 * @property {number} to
 * @property {number} step
 * @property {boolean} live
 * @property {{label: string, unit?: string, right?: boolean, rows: [time: number, value: number][]}[]} lines
 * @property {string[]} notes
 * @property {boolean} [bars]
 * @property {boolean} [whole]
 * @property {string} [zone]
 * @property {Threshold[]} [thresholds]
 */

/** @param {{unit?: string}[]} lines */
const commonUnit = (lines) => (lines.every((l) => l.unit === lines[0].unit) ? lines[0]?.unit : undefined);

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
		this.#chart = new Chart(area, {sensor: '', lines: true}, {
			point: (i) => this.#point(i === null ? null : this.#times[i]),
			select: (from, to) => zoom(clamped(from, to)),
			describe: (_i, nearest) => nearest && this.#tip(nearest.line.index, nearest.row),
		});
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

	/** @returns {?Range} a bucket may begin before the range, and its bars are centred on its start */
	#drawnRange() {
		if (!this.#data || this.#times.length === 0) return this.range;
		const {from, to, step, bars, whole} = this.#data;
		const first = this.#times[0];
		const last = this.#times[this.#times.length - 1];
		if (whole) return [first - step / 2, last + step / 2];
		return bars ? [Math.min(from, first - step / 2), Math.max(to - step / 2, last + step / 2)] : [Math.min(from, first), to];
	}

	/** @param {?number} time */
	#heading(time) {
		const {zone, whole} = this.#data ?? {};
		if (whole) return 'Whole period';
		if (time === null) return 'Last values';
		return zone ? new Date(time).toLocaleString('sv', {timeZone: zone}) : local(new Date(time));
	}

	/**
	 * @param {number} index of a line
	 * @param {[number, number]} row
	 * @returns {Tip}
	 */
	#tip(index, [time, value]) {
		const {label = '', unit = ''} = this.#data?.lines[index] ?? {};
		return {time: this.#heading(time), name: label, text: `${brief(value)} ${unit}`.trim(), tone: `var(--series-${index % tones})`};
	}

	#draw() {
		const all = this.#data?.lines ?? [];
		const lines = all.map((l, index) => ({...l, index})).filter((l) => this.#alone === null || l.label === this.#alone);
		this.#times = [...new Set(lines.flatMap((l) => l.rows.map((r) => r[0])))].sort((a, b) => a - b);
		const {bars, whole, zone, thresholds, step = 0} = this.#data ?? {};
		const unit = commonUnit(lines.filter((l) => !l.right));
		const rightUnit = commonUnit(lines.filter((l) => l.right));
		this.#chart.show({rows: [], anomalies: [], peers: [], lines, times: this.#times, range: this.#drawnRange(), step, bars, whole, zone, unit, rightUnit, thresholds});
		this.#figure.querySelectorAll('.legend button').forEach((button, i) => {
			button.setAttribute('aria-pressed', String(all[i].label === this.#alone));
			button.classList.toggle('right', Boolean(all[i].right));
		});
		this.#point(this.#times.includes(this.#pointed ?? NaN) ? this.#pointed : null);
	}

	/** @param {?number} time null shows the last value of each line */
	#point(time) {
		this.#pointed = time;
		const lines = this.#data?.lines ?? [];
		this.#part('.plot-reading').textContent = lines.length === 0 ? '' : this.#heading(time);
		this.#figure.querySelectorAll('.legend b').forEach((element, i) => {
			const rows = lines[i]?.rows ?? [], row = time === null ? rows.at(-1) : rows.find((r) => r[0] === time);
			element.textContent = row ? `${brief(row[1])} ${lines[i].unit ?? ''}`.trim() : '–';
		});
	}
}
