// Makes a plot of each <figure data-plot>: asks for its readings, follows new ones, and moves through time. chart.js draws.
import {Chart, outside, written} from './chart.js';
import {every, getJSON} from './live.js';
import {follow, zoom} from './picker.js';
import {clamped, instant, keyed} from './range.js';
import {local} from './times.js';

/** @import {Anomaly, Forecast, ForecastPoint, Peer, Row, Silence, Threshold} from './chart.js' */
/** @import {Tip} from './tooltip.js' */
/**
 * The type plot of plot.go. Times are milliseconds.
 * @typedef {object} Settings
 * @property {string} series
 * @property {string} sensor
 * @property {boolean} [boolean]
 * @property {boolean} [rule]
 * @property {number} [from]
 * @property {number} [to]
 * @property {number} [before]
 * @property {number} [limit] readings at which it ends
 * @property {string} [forecast] its address
 * @property {string} [anomaly]
 * @property {string[]} [peers]
 * @property {string} [comparison]
 * @property {boolean} [fixed]
 * @property {number} [now] by the clock of the node; the plot then ends at the present
 * @property {number} [latest] time of the latest reading
 * @property {Threshold[]} [thresholds]
 * @property {Period} [chosen] in the time picker when the page was loaded
 */
/** @typedef {{rows: Row[], learning: ?number, rollups?: boolean, invalid?: boolean, omitted?: number, estimated?: boolean, whole: boolean, more: boolean, next: string, anomalies: Anomaly[], peers: Peer[], problem?: string}} Series */
/** @typedef {{from?: number, to?: number, before?: number, limit?: number, fixed?: boolean}} Period what is not fixed moves on with new readings */

const steps = 400; // into which a period is thinned out, with up to three readings each
const silenceMinMs = 10_000;
const silenceRatioMax = 20;
const page = 2000; // readings in an answer, and at most in a period

/** @param {ForecastPoint} point */
function describeForecast([, ...numbers]) {
	const step = Math.max((numbers[4] - numbers[3]) / 10, 1e-6 * Math.abs(numbers[0]), 1e-15);
	const [value, low80, high80, low95, high95] = numbers.map((v) => written(v, step));
	return `forecast ${value} (80%: ${low80} to ${high80}; 95%: ${low95} to ${high95})`;
}

/**
 * Drops the rows that have left a moving range, with their share of the omitted readings.
 * @param {Series} series
 * @param {number} from
 */
function dropBefore(series, from) {
	const kept = series.rows.filter((r) => r[0] >= from);
	if (series.omitted && kept.length < series.rows.length) {
		series.omitted = Math.round(series.omitted * kept.length / series.rows.length);
		series.estimated = true;
	}
	series.rows = kept;
}

/** @param {Series} series */
function countReadings({rows, omitted, estimated}) {
	const drawn = `${rows.length.toLocaleString('en')} ${rows.length === 1 ? 'reading' : 'readings'}`;
	return omitted ? `${drawn} drawn of ${estimated ? 'about ' : ''}${(rows.length + omitted).toLocaleString('en')}` : drawn;
}

class Plot {
	/** @type {Period} */ #period;
	/** @type {Series} */ #series = Plot.#empty();
	/** @type {[number, number]} */ #range = [0, 1];
	/** @type {?number} */ #pointed = null; // time of a reading
	/** @type {Forecast | undefined} */ #forecast;
	#noForecast = ''; // the reason
	#asking = new AbortController(); // for the period that is shown: the store need not go on with earlier ones
	#busy = false;
	#opened = Date.now();
	#settings;
	#figure;
	#chart;

	/** @returns {Series} */
	static #empty() {
		return {rows: [], learning: null, whole: true, more: false, next: '', anomalies: [], peers: []};
	}

	/** @param {HTMLElement} figure */
	constructor(figure) {
		this.#figure = figure;
		this.#period = this.#settings = /** @type {Settings} */ (JSON.parse(figure.dataset.plot ?? ''));
		const area = this.#part('.plot-area');
		this.#chart = new Chart(area, this.#settings, {
			point: (i) => this.#point(i === null ? undefined : this.#stops[i]),
			select: (from, to) => zoom(clamped(from, to)),
			describe: (i) => this.#tip(this.#stops[i]),
		});
		area.addEventListener('keydown', (e) => this.#key(e));
		area.addEventListener('focus', () => this.#part('.plot-reading').setAttribute('aria-live', 'polite'));
		area.addEventListener('blur', () => this.#part('.plot-reading').removeAttribute('aria-live'));
		follow({range: () => this.#range, show: (range) => (range ? this.#zoom(range) : void this.#reset())});
		void this.#reset();
		every(() => this.#follow(), 1000);
	}

	/** Shows the initial period. With a forecast, that is its horizon, and twice as long before it. */
	async #reset() {
		const {chosen} = this.#settings;
		if (!this.#settings.forecast) return void this.#load(chosen ?? this.#settings);
		this.#busy = true;
		this.#figure.setAttribute('aria-busy', 'true');
		try {
			const {latest, points} = this.#forecast = /** @type {Forecast} */ (await getJSON(this.#settings.forecast));
			const end = points[points.length - 1][0];
			this.#noForecast = '';
			if (chosen) void this.#load(chosen);
			else this.#zoom(clamped(latest - 2 * (end - latest), end));
		} catch (err) {
			[this.#forecast, this.#noForecast] = [undefined, `No forecast: ${/** @type {Error} */ (err).message}.`];
			void this.#load(chosen ?? {before: steps});
		}
	}

	/** @returns {ForecastPoint[]} those in view that follow the readings */
	get #ahead() {
		const newest = this.#series.rows.at(-1)?.[0] ?? this.#range[0];
		return this.#forecast?.points.filter((p) => p[0] > newest && p[0] <= this.#range[1] + 1) ?? [];
	}

	/** @returns {(Row | ForecastPoint)[]} where the cursor stops */
	get #stops() {
		return [...this.#series.rows, ...this.#ahead];
	}

	/** @param {string} selector */
	#part(selector) {
		return /** @type {HTMLElement} */ (this.#figure.querySelector(selector));
	}

	get #step() {
		const {from, to} = this.#period;
		return from === undefined || to === undefined ? 0 : Math.max(1, Math.round((to - from) / steps));
	}

	/**
	 * @param {Period} period
	 * @returns {Promise<Error | undefined>} what has failed, which the caption says too
	 */
	async #load(period) {
		this.#asking.abort();
		const {signal} = this.#asking = new AbortController();
		[this.#period, this.#busy] = [period, true];
		this.#figure.setAttribute('aria-busy', 'true');
		this.#part('figcaption').textContent = 'Reading…';
		let series = Plot.#empty(), failure;
		try {
			do {
				series = await this.#more(series);
				if (signal.aborted) return;
				this.#show(series);
			} while (series.more && !period.limit);
		} catch (err) {
			if (signal.aborted) return;
			failure = /** @type {Error} */ (err);
		}
		this.#busy = false;
		this.#figure.setAttribute('aria-busy', 'false');
		this.#show(failure ? {...series, problem: failure.message} : series);
		return failure;
	}

	/**
	 * Asks for what follows.
	 * @param {Series} have
	 * @returns {Promise<Series>}
	 */
	async #more(have) {
		const {from, to, before, limit, fixed} = this.#period, {series, sensor, peers} = this.#settings;
		const query = new URLSearchParams({sensor, limit: String(limit ? limit - have.rows.length : page)});
		if (have.next) query.set('cursor', have.next);
		if (from !== undefined) query.set('from', instant(from));
		if (to !== undefined && fixed) query.set('to', instant(to));
		if (before) query.set('before', String(before));
		if (this.#step) query.set('step', `${this.#step}ms`);
		if (this.#settings.comparison) query.set('comparison', this.#settings.comparison);
		if (peers) query.set('peers', peers.join());
		const got = /** @type {Series} */ (await getJSON(`${series}?${query}`, this.#asking.signal));
		if (this.#settings.boolean || this.#settings.rule || this.#settings.forecast) got.rows = got.rows.map(([time, value, , , , score]) => [time, value, null, null, null, score]);
		if (this.#settings.rule) Object.assign(got, {learning: null, whole: true});
		const lines = new Map(have.peers.map((p) => [p.device, p.rows]));
		for (const p of got.peers) lines.set(p.device, [...(lines.get(p.device) ?? []), ...p.rows]);
		return {
			...got, rows: have.rows.concat(got.rows), learning: got.learning ?? have.learning, peers: [...lines].map(([device, rows]) => ({device, rows})),
			rollups: got.rollups ?? have.rollups,
			invalid: got.invalid ?? have.invalid,
			omitted: (have.omitted ?? 0) + (got.omitted ?? 0),
			estimated: have.estimated,
			anomalies: [...new Map([...have.anomalies, ...got.anomalies].map((a) => [a.id, a])).values()],
		};
	}

	async #follow() {
		const {from, to, limit, fixed} = this.#period, {signal} = this.#asking, {rows, next, more} = this.#series;
		if (this.#busy) return;
		if (!next) {
			const again = await this.#load(this.#period);
			if (again) throw again;
			return;
		}
		if (!more && fixed || limit && rows.length >= limit) return;
		if (rows.length > page && from !== undefined && to !== undefined) return void this.#load({from: this.#range[0], to: this.#range[1], fixed}); // to be thinned out again
		try {
			const series = await this.#more(this.#series);
			if (!signal.aborted) this.#show(series);
		} catch (err) {
			if (!signal.aborted) throw err;
		}
	}

	/** @param {Series} series */
	#show(series) {
		const {from, to, before, limit, fixed} = this.#period;
		const newest = series.rows.at(-1)?.[0] ?? from ?? 0;
		if (from !== undefined && to !== undefined) {
			const on = fixed ? 0 : Math.max(0, newest - to);
			this.#range = [from + on, to + on];
			dropBefore(series, from + on);
		} else {
			if (!limit) series.rows = series.rows.slice(-(before ?? page));
			const oldest = series.rows[0]?.[0] ?? newest, end = Math.max(newest, from ?? 0); // a silence opens after the last reading
			const margin = end > newest ? (end - oldest) / 20 : end === oldest ? 30_000 : 0;
			this.#range = [end === oldest ? oldest - margin : oldest, end + margin];
		}
		const silence = this.#silence(series);
		if (silence) this.#includeSilence(silence);
		series.anomalies = series.anomalies.filter((a) => !a.closed || Date.parse(a.closed) >= this.#range[0]);
		this.#series = series;
		this.#chart.show({...series, whole: false, silence, thresholds: this.#settings.thresholds, forecast: this.#forecast && {...this.#forecast, points: this.#ahead}, range: series.rows.length > 0 || from !== undefined ? this.#range : null, step: this.#step});
		this.#point(this.#stops.find((r) => r[0] === this.#pointed));
		this.#caption();
	}

	get #now() {
		return (this.#settings.now ?? 0) + Date.now() - this.#opened;
	}

	/**
	 * @param {Series} series
	 * @returns {Silence | undefined} if the next reading is overdue
	 */
	#silence({rows, more}) {
		if (!this.#settings.now || this.#period.fixed || more) return undefined;
		const since = Math.max(rows.at(-1)?.[0] ?? 0, this.#settings.latest ?? 0);
		const usual = rows.length > 1 ? (since - rows[0][0]) / (rows.length - 1) : 0;
		if (this.#now - since <= Math.max(3 * usual, silenceMinMs)) return undefined;
		return {since, text: `No readings since ${local(new Date(since))}`};
	}

	/** @param {Silence} silence one that would leave no room for the readings is shortened */
	#includeSilence(silence) {
		const [from, to] = this.#range;
		if (this.#now - to <= silenceRatioMax * (to - from)) {
			this.#range = [from, Math.max(to, this.#now)];
			return;
		}
		this.#range = [from, to + (to - from) / 2];
		silence.text += ' → now';
	}

	/** Says in words what the plot shows. */
	#caption() {
		const {rows, learning, rollups, invalid, omitted, whole, problem, anomalies} = this.#series, values = rows.map((r) => r[1]);
		const shown = anomalies.filter((a) => Date.parse(a.opened) <= this.#range[1]).length;
		const caption = this.#part('figcaption'), {boolean, rule} = this.#settings;
		const extent = boolean || rule ? '' : `${omitted ? ',' : ''} from ${Math.min(...values)} to ${Math.max(...values)}, ${rows.filter(outside).length} outside the band`;
		caption.classList.toggle('failed', Boolean(problem || this.#noForecast));
		if (this.#settings.forecast) {
			caption.textContent = [problem && `Some data could not be loaded: ${problem}.`, this.#noForecast, this.#forecast?.summary].filter(Boolean).join(' ');
			return;
		}
		if (this.#settings.comparison && !problem) {
			caption.textContent = `${rows.filter(outside).length} of ${rows.length} means lie outside the band of the peers.`;
			return;
		}
		const silence = this.#silence(this.#series);
		caption.textContent = [
			problem && `Some data could not be loaded: ${problem}.`,
			rows.length === 0 && !problem && 'No readings in this period.',
			rows.length > 0 && `${countReadings(this.#series)}${extent}; ${shown} ${shown === 1 ? 'alert' : 'alerts'}.`,
			silence && `${silence.text}.`,
			...(this.#settings.thresholds ?? []).map((t) => `Threshold of ${t.rule}: ${t.value}.`),
			invalid && 'Invalid readings are left out.',
			rollups && 'Older readings have expired: their lowest and highest values come from hourly rollups, without exact times.',
			omitted && 'Dense data is downsampled to the lowest, highest and most anomalous readings.',
			learning !== null && learning === rows.at(-1)?.[0] && 'The detector is still learning: it raises no alerts during the first 200 readings.',
			!boolean && learning !== null && learning >= this.#range[0] && learning !== rows.at(-1)?.[0] && `The detector was learning until ${local(new Date(learning))}; the band stays wide for a while afterwards.`,
			!boolean && !whole && 'The band is computed from recent history only and may differ from the one used for detection.',
			this.#busy && 'Loading more…',
		].filter(Boolean).join(' ');
	}

	/** @param {Row | ForecastPoint} [row] without one that of the anomaly is told, or the latest */
	#point(row) {
		this.#pointed = row?.[0] ?? null;
		const {anomaly, from = 0} = this.#settings, {rows} = this.#series;
		const told = row ?? (anomaly && !this.#settings.comparison ? rows.find((r) => r[0] >= from) : undefined) ?? rows.at(-1), line = this.#part('.plot-reading');
		if (!told) return line.replaceChildren();
		const tip = this.#tip(told);
		const text = `${tip.time}: ${tip.text}`;
		if (line.textContent !== text) line.textContent = text;
	}

	/**
	 * @param {Row | ForecastPoint} row
	 * @returns {Tip}
	 */
	#tip(row) {
		const predicted = this.#forecast?.points.find((p) => p === row);
		const text = predicted ? describeForecast(predicted) : this.#describe(/** @type {Row} */ (row));
		return {time: local(new Date(row[0])), name: this.#settings.sensor, text};
	}

	/** @param {Row} row */
	#describe(row) {
		const [, value, expected, low, high, score] = row, near = (/** @type {number} */ v) => written(v, ((high ?? 0) - (low ?? 0)) / 10 || 1e-15);
		if (this.#settings.forecast || this.#settings.rule && !this.#settings.boolean) return String(value);
		if (this.#settings.comparison) return `${near(value)}, peers ${near(expected ?? 0)} (${near(low ?? 0)} to ${near(high ?? 0)})`;
		const band = expected === null || low === null || high === null ? 'no forecast yet' : `expected ${near(expected)} (${near(low)} to ${near(high)})`;
		const what = this.#settings.boolean ? String(value !== 0) : `${value}, ${band}${outside(row) ? ', outside' : ''}`;
		return `${what}, score ${score.toFixed(2)}`;
	}

	/** @param {KeyboardEvent} e */
	#key(e) {
		const rows = this.#stops, i = keyed(e, rows.map((r) => r[0]), this.#pointed);
		if (i === null) return;
		this.#chart.pointAt(rows[i][0]);
		this.#point(rows[i]);
	}

	/** @param {[number, number]} range */
	#zoom([from, to]) {
		void this.#load({from, to, fixed: true});
	}
}

for (const figure of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll('[data-plot]'))) {
	requestAnimationFrame(() => new Plot(figure));
}
