// Makes a plot of several series from each <figure data-lines>. All plots of a page zoom together. chart.js draws.
import {Chart, tones} from './chart.js';
import {Failure, every, getJSON} from './live.js';
import {clamped, instant, keyed, moved} from './range.js';
import {local} from './times.js';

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

const refreshMinMs = 5000; // a refresh runs the whole query again
const refreshMaxMs = 300_000;

/** @param {number} value */
const brief = (value) => String(Number(value.toPrecision(Math.min(15, Math.max(5, Math.ceil(Math.log10(Math.abs(value) + 1)) + 1)))));

/** @type {?Range} null until the user zooms */
let zoomed = null;

class Comparison {
	/** @type {?Lines} */ #data = null;
	/** @type {number[]} */ #times = [];
	/** @type {?number} */ #pointed = null;
	/** @type {?string} */ #alone = null; // label of the only line that is shown
	#asking = new AbortController();
	#due = Infinity; // time of the next refresh
	#figure;
	#chart;

	/** @param {HTMLElement} figure */
	constructor(figure) {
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

	/** Loads the current range, and shows a failure in the caption. */
	async load() {
		this.#figure.setAttribute('aria-busy', 'true');
		this.#part('figcaption').textContent = 'Loading…';
		await this.#fetch().catch(() => {}); // the next refresh reports it, too
	}

	async refresh() {
		if (Date.now() >= this.#due) await this.#fetch();
	}

	async #fetch() {
		this.#asking.abort();
		const {signal} = this.#asking = new AbortController(), caption = this.#part('figcaption');
		const url = new URL(this.#figure.dataset.lines ?? '', location.href), began = Date.now();
		if (zoomed) ['from', 'to'].forEach((name, i) => url.searchParams.set(name, instant(zoomed?.[i] ?? 0)));
		this.#due = Infinity;
		try {
			const data = this.#data = /** @type {Lines} */ (await getJSON(url.href, signal));
			if (data.live) this.#due = Date.now() + Math.min(Math.max(refreshMinMs, data.step / 2, 10 * (Date.now() - began)), refreshMaxMs);
			caption.textContent = (data.lines.length === 0 ? ['No data in this period.', ...data.notes] : data.notes).join(' ');
			caption.classList.remove('failed');
		} catch (err) {
			if (signal.aborted) return;
			caption.textContent = `The query failed: ${/** @type {Error} */ (err).message}`;
			caption.classList.add('failed');
			if (!(err instanceof Failure && [400, 404, 422].includes(err.status))) { // these would fail again
				this.#due = Date.now() + Math.min(Date.now() - began, refreshMaxMs); // a query that timed out must not run continuously
				throw err;
			}
			this.#data = null;
		} finally {
			if (!signal.aborted) this.#figure.setAttribute('aria-busy', 'false');
		}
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

const plots = [.../** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll('[data-lines]'))].map((figure) => new Comparison(figure));

/**
 * Changes the range of all plots. The document gets the event "sluice:range" with it as its detail.
 * @param {?Range} range null is that of each plot's query
 */
function zoom(range) {
	zoomed = range;
	document.dispatchEvent(new CustomEvent('sluice:range', {detail: range}));
	for (const plot of plots) void plot.load();
}

for (const button of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll('[data-move]'))) {
	button.addEventListener('click', () => {
		const range = zoomed ?? plots.find((p) => p.range)?.range;
		zoom(range ? moved(range, button.dataset.move) : null);
	});
}
for (const plot of plots) {
	void plot.load();
	every(() => plot.refresh(), refreshMinMs);
}
