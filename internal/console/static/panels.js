// Loads and refreshes each <figure data-lines> and <figure data-panel>. All panels of a page follow its time picker.
import {Comparison} from './lines.js';
import {Failure, every, getPage} from './live.js';
import {morph} from './morph.js';
import {follow, withRange, zoom} from './picker.js';

/** @import {Range} from './range.js' */
/** @typedef {{live: boolean, step: number, caption: string}} Outcome of a query; step is its resolution in milliseconds */

const refreshMinMs = 5000; // a refresh runs the whole query again
const refreshMaxMs = 300_000;
const timelineSteps = 400;

/** Values, a table or a timeline, which the node renders. */
class Rendered {
	#content;

	/** @param {HTMLElement} figure */
	constructor(figure) {
		this.#content = /** @type {HTMLElement} */ (figure.querySelector('.panel-content'));
	}

	/** @returns {?Range} */
	get range() {
		const {from, to} = this.#content.dataset;
		return from && to ? [Date.parse(from), Date.parse(to)] : null;
	}

	/**
	 * @param {string} url
	 * @param {AbortSignal} signal
	 * @returns {Promise<Outcome>}
	 */
	async read(url, signal) {
		const page = await getPage(url, signal);
		morph(this.#content, /** @type {Element} */ (page.querySelector('.panel-content')));
		const [from, to] = this.#content.querySelector('.states') && this.range || [0, 0];
		return {live: 'current' in this.#content.dataset, step: (to - from) / timelineSteps, caption: ''};
	}

	clear() {
		this.#content.replaceChildren();
	}
}

class Panel {
	#asking = new AbortController();
	/** @type {?Range} */ #zoomed = null;
	#due = Infinity; // time of the next refresh
	#figure;
	#caption;
	#view;

	/** @param {HTMLElement} figure */
	constructor(figure) {
		this.#figure = figure;
		this.#caption = /** @type {HTMLElement} */ (figure.querySelector('figcaption'));
		this.#view = figure.dataset.lines ? new Comparison(figure, zoom) : new Rendered(figure);
	}

	/** @returns {?Range} */
	get range() {
		return this.#view.range;
	}

	/**
	 * Loads a range, and shows a failure in the caption.
	 * @param {?Range} range null is that of the panel's query
	 */
	async load(range) {
		this.#zoomed = range;
		this.#figure.setAttribute('aria-busy', 'true');
		this.#caption.textContent = 'Loading…';
		await this.#fetch().catch(() => {}); // the next refresh reports it, too
	}

	async refresh() {
		if (Date.now() >= this.#due) await this.#fetch();
	}

	async #fetch() {
		this.#asking.abort();
		const {signal} = this.#asking = new AbortController(), caption = this.#caption;
		const url = new URL(this.#figure.dataset.lines ?? this.#figure.dataset.panel ?? '', location.href), began = Date.now();
		url.search = withRange(url.search, this.#zoomed);
		this.#due = Infinity;
		try {
			const data = await this.#view.read(url.href, signal);
			if (data.live) this.#due = Date.now() + Math.min(Math.max(refreshMinMs, data.step / 2, 10 * (Date.now() - began)), refreshMaxMs);
			caption.textContent = data.caption;
			caption.classList.remove('failed');
		} catch (err) {
			if (signal.aborted) return;
			caption.textContent = `The query failed: ${/** @type {Error} */ (err).message}`;
			caption.classList.add('failed');
			if (!(err instanceof Failure && [400, 404, 422].includes(err.status))) { // these would fail again
				this.#due = Date.now() + Math.min(Date.now() - began, refreshMaxMs); // a query that timed out must not run continuously
				throw err;
			}
			this.#view.clear();
		} finally {
			if (!signal.aborted) this.#figure.setAttribute('aria-busy', 'false');
		}
	}
}

for (const figure of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll('[data-lines], [data-panel]'))) {
	const panel = new Panel(figure);
	follow({range: () => panel.range, show: (range) => void panel.load(range)});
	void panel.load(null);
	every(() => panel.refresh(), refreshMinMs);
}
