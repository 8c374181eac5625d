// Draws into one uPlot either a sensor with its band, anomalies and peers (plot.js), or several lines (lines.js).
import {color} from './theme.js';
import {local} from './times.js';
import {Tooltip} from './tooltip.js';

/** @import {Tip} from './tooltip.js' */
/** @import UPlot from './third_party/uplot/uPlot.js' */
/** @type {typeof UPlot} a script before this one has set it */
const uPlot = /** @type {any} */ (window).uPlot;

/** @typedef {[time: number, value: number, expected: ?number, low: ?number, high: ?number, score: number]} Row time in milliseconds */
/** @typedef {{id: string, sensor: string, opened: string, closed: ?string, value: ?number, normal?: boolean}} Anomaly */
/** @typedef {{since: number, text: string}} Silence it lasts until the end of the range */
/** @typedef {{rule: string, value: number, critical?: boolean}} Threshold */
/** @typedef {{device: string, rows: [time: number, mean: number][]}} Peer */
/** @typedef {{index: number, right?: boolean, rows: [time: number, value: number][]}} Line index chooses colour and dashes */
/** @typedef {[time: number, value: number, low80: number, high80: number, low95: number, high95: number]} ForecastPoint */
/** @typedef {{points: ForecastPoint[], latest: number, threshold: ?number, reached: ?number, summary: string}} Forecast */
/**
 * @typedef {object} Picture
 * @property {Row[]} rows
 * @property {?[number, number]} range of time; null while it is unknown
 * @property {number} step by which rows are thinned out, in milliseconds
 * @property {Anomaly[]} anomalies
 * @property {Peer[]} peers
 * @property {Threshold[]} [thresholds]
 * @property {Forecast} [forecast] its points follow the rows, also for the cursor
 * @property {Line[]} [lines] instead of rows
 * @property {number[]} [times] of the lines, at which the cursor stops
 * @property {boolean} [bars] the lines are drawn as bars
 * @property {boolean} [whole] there is one bucket, and no time axis
 * @property {string} [zone] of the time axis
 * @property {string} [unit]
 * @property {string} [rightUnit]
 * @property {Silence} [silence]
 */
/** @typedef {{line: Line, row: [time: number, value: number]}} Nearest the point of a line that is next to the pointer */
/**
 * @typedef {object} Listener
 * @property {(index: ?number) => void} point is told the row under the cursor
 * @property {(from: number, to: number) => void} select is told a time that was dragged over
 * @property {(index: number, nearest?: Nearest) => Tip | undefined} describe returns the tooltip of a row or line
 */

export const tones = 10; // --series-N of explore.css
const dashes = [[], [6, 3], [2, 3]];
const largest = 1e30; // uPlot finds no ticks beyond; what is larger is drawn there

/** @param {number} v */
const bounded = (v) => Math.max(-largest, Math.min(largest, v));

/** @type {(range: [number, number]) => [number, number]} with a fraction of a millisecond, uPlot labels ticks a second early */
const whole = ([from, to]) => [Math.floor(from), Math.ceil(to)];

/** @param {number} value */
export const brief = (value) => String(Number(value.toPrecision(Math.min(15, Math.max(5, Math.ceil(Math.log10(Math.abs(value) + 1)) + 1)))));

/** @param {Line} line */
const scaleOf = (line) => (line.right ? 'right' : 'y');

/**
 * @param {[number, number][]} rows in the order of time, at least one
 * @param {number} time
 * @returns {[number, number]} the row that is closest in time
 */
function rowAt(rows, time) {
	const after = rows.findIndex((r) => r[0] >= time);
	if (after <= 0) return rows[after === 0 ? 0 : rows.length - 1];
	return time - rows[after - 1][0] < rows[after][0] - time ? rows[after - 1] : rows[after];
}

/** @type {Set<Chart>} those of the page, which share their cursor */
const charts = new Set();

/** @param {Row} row */
export const outside = ([, value, , low, high]) => low !== null && high !== null && (value < low || value > high);

/**
 * Writes a number with the digits that tell apart two which differ by a step.
 * @param {number} v
 * @param {number} step
 */
export function written(v, step) {
	const digits = Math.floor(Math.log10(Math.abs(v) || step)) - Math.floor(Math.log10(step)) + 2;
	const rounded = Number(v.toPrecision(Math.max(1, Math.min(15, Number.isFinite(digits) ? digits : 15))));
	return Math.abs(rounded) >= 1e12 ? rounded.toExponential() : String(rounded);
}

/** @type {(value: number, step: number, unit?: string) => string} */
const withUnit = (value, step, unit) => `${written(value, step)} ${unit ?? ''}`.trim();

/** @param {?string[]} labels of a vertical axis */
const axisWidth = (labels) => 20 + 7 * Math.max(3, ...(labels ?? []).map((l) => l.length));

/**
 * Splits rows where a device was silent: a line across would show readings that nobody has made.
 * @template {[number, ...unknown[]]} T
 * @param {T[]} rows
 * @param {number} step
 * @returns {T[][]}
 */
function runs(rows, step) {
	const gaps = rows.slice(1).map((row, i) => row[0] - rows[i][0]).sort((a, b) => a - b);
	const silence = Math.max(5 * (gaps[Math.floor(0.9 * (gaps.length - 1))] || Infinity), 3 * step);
	/** @type {T[][]} */
	const out = [];
	rows.forEach((row, i) => (i === 0 || row[0] - rows[i - 1][0] > silence ? out.push([row]) : out[out.length - 1].push(row)));
	return out;
}

/**
 * Adds the corners that draw a series of only 0 and 1 as steps: it has no values in between.
 * @param {[number, number, ...unknown[]][]} run
 * @returns {[number, number][]}
 */
const stepped = (run) => run.flatMap((r, i) => /** @type {[number, number][]} */ ([[r[0], run[Math.max(0, i - 1)][1]], [r[0], r[1]]]));

/** @param {[number, number, ...unknown[]][]} rows */
const binary = (rows) => rows.every((r) => r[1] === 0 || r[1] === 1);

export class Chart {
	/** @type {Picture} */
	#picture = {rows: [], range: null, step: 0, anomalies: [], peers: []};
	/** @type {number | undefined} index of the line that the tooltip names */
	#focused;
	#hovered = false;
	#sensor;
	#chosen;
	#listener;
	#tooltip;
	#u;

	/**
	 * @param {HTMLElement} area
	 * @param {{sensor: string, anomaly?: string, boolean?: boolean, lines?: boolean}} about
	 * @param {Listener} listener
	 */
	constructor(area, about, listener) {
		this.#listener = listener;
		this.#sensor = about.sensor;
		this.#chosen = about.anomaly;
		const axis = {stroke: () => color('--muted'), grid: {stroke: () => color('--line'), width: 1}, ticks: {show: false}, font: `12px ${getComputedStyle(area).fontFamily}`};
		const day = '\n{YYYY}-{MM}-{DD}';
		/** @type {(least: number, tick: string) => (string | number | null)[]} */
		const times = (least, tick) => [least, tick, day, null, day, null, null, null, 1];
		this.#u = new uPlot({
			width: area.clientWidth, height: area.clientHeight, ms: 1, legend: {show: false},
			padding: [() => (this.#picture.silence ? 22 : 12), () => (this.#hasRightAxis ? 0 : 38), 0, 0], // half a date fits to the right
			tzDate: (time) => (this.#picture.zone ? uPlot.tzDate(new Date(time), this.#picture.zone) : new Date(time)),
			scales: {x: {range: () => whole(this.#picture.range ?? [0, 1])}, y: {range: () => this.#extent(false)}, right: {range: () => this.#extent(true)}},
			series: [{}, ...['y', 'right'].map((scale) => ({scale, paths: () => null, points: {show: false}, stroke: () => color('--accent')}))],
			axes: [
				{...axis, gap: 10, space: (_u, _axis, from, to, width) => this.#tickSpace(to - from, width), filter: (_u, ticks) => (this.#picture.range && !this.#picture.whole ? ticks : []), values: [[864e5, '{YYYY}-{MM}-{DD}', null, null, null, null, null, null, 1], times(6e4, '{HH}:{mm}'), times(1e3, '{HH}:{mm}:{ss}'), times(1, '{mm}:{ss}.{fff}')]},
				{...axis, values: (_u, ticks, _axis, _space, step) => ticks.map((v) => this.#label(v, step, about.boolean)), size: (_u, labels) => axisWidth(labels)},
				{
					...axis, scale: 'right', side: 1, grid: {show: false},
					values: (_u, ticks, _axis, _space, step) => ticks.map((v) => (this.#hasRightAxis ? withUnit(v, step, this.#picture.rightUnit) : '')),
					size: (_u, labels) => (this.#hasRightAxis ? axisWidth(labels) : 0),
				},
			],
			cursor: {y: false, points: {size: about.lines ? 0 : 8}, drag: {setScale: false, dist: 8}, bind: {dblclick: () => null}},
			hooks: {
				draw: [(u) => this.#draw(u)],
				setCursor: [(u) => this.#cursorMoved(u)],
				setSelect: [(u) => {
					const {left, width} = u.select;
					u.setSelect({left: 0, top: 0, width: 0, height: 0}, false);
					if (width > 0) listener.select(u.posToVal(left, 'x'), u.posToVal(left + width, 'x'));
				}],
			},
		}, [[], [], []], area);
		this.#tooltip = new Tooltip(area);
		charts.add(this);
		this.#u.over.addEventListener('mouseenter', () => (this.#hovered = true));
		this.#u.over.addEventListener('mouseleave', () => this.#leave());
		new ResizeObserver(() => area.clientWidth > 0 && this.#u.setSize({width: area.clientWidth, height: area.clientHeight})).observe(area);
		document.addEventListener('sluice:theme', () => this.#u.redraw(false, true));
	}

	/** @param {Picture} picture */
	show(picture) {
		this.#picture = picture;
		const {times} = picture, rows = [...picture.rows, ...picture.forecast?.points ?? []];
		const stops = times ?? rows.map((r) => r[0]);
		this.#u.setData([stops, times ? times.map(() => 0) : rows.map((r) => bounded(r[1])), stops.map(() => null)]);
	}

	get #hasRightAxis() {
		return Boolean(this.#picture.lines?.some((l) => l.right));
	}

	/** @param {UPlot} u */
	#cursorMoved(u) {
		const {idx = null, left = -1, top = -1} = u.cursor;
		this.#listener.point(idx);
		if (!this.#hovered) return;
		this.#shareCursor(left < 0 ? null : u.posToVal(left, 'x'));
		if (idx === null) return this.#showTip(undefined);
		const nearest = this.#nearest(left, top);
		const peer = this.#nearestPeer(idx, left, top);
		this.#showTip(peer ?? this.#listener.describe(idx, nearest), nearest?.line.index);
	}

	#leave() {
		this.#hovered = false;
		this.#shareCursor(null);
		this.#showTip(undefined);
	}

	/**
	 * @param {Tip} [tip]
	 * @param {number} [focused] index of its line
	 */
	#showTip(tip, focused) {
		const {cursor: {left = 0, top = 0}, over} = this.#u;
		if (tip) this.#tooltip.show(tip, over.offsetLeft + left, over.offsetTop + top);
		else this.#tooltip.hide();
		if (focused === this.#focused) return;
		this.#focused = focused;
		this.#u.redraw(false);
	}

	/** @param {?number} time of the cursor of all other charts; they hide it outside their range */
	#shareCursor(time) {
		for (const other of charts) {
			if (other === this) continue;
			const {range, whole} = other.#picture;
			const within = time !== null && range && time >= range[0] && time <= range[1] && !whole && !this.#picture.whole;
			other.#u.setCursor(within ? {left: other.#u.valToPos(time, 'x'), top: 0} : {left: -10, top: -10});
		}
	}

	/**
	 * @param {number} left of the pointer
	 * @param {number} top
	 * @returns {Nearest | undefined}
	 */
	#nearest(left, top) {
		const {lines = [], bars} = this.#picture, u = this.#u;
		const time = u.posToVal(left, 'x');
		let nearest, least = Infinity;
		for (const [i, line] of lines.entries()) {
			if (line.rows.length === 0) continue;
			const row = rowAt(line.rows, time);
			const beside = bars ? (i + 0.5 - lines.length / 2) * this.#barWidth() / uPlot.pxRatio : 0;
			const above = bars ? 0 : u.valToPos(bounded(row[1]), scaleOf(line)) - top;
			const distance = Math.hypot(u.valToPos(row[0], 'x') + beside - left, above);
			if (distance < least) [nearest, least] = [{line, row}, distance];
		}
		return nearest;
	}

	/**
	 * @param {number} index of the device's row under the cursor
	 * @param {number} left of the pointer
	 * @param {number} top
	 * @returns {Tip | undefined} if the line of a peer is nearer than that row
	 */
	#nearestPeer(index, left, top) {
		const {rows, peers} = this.#picture, u = this.#u;
		/** @type {(row: [number, number, ...unknown[]]) => number} */
		const distance = (row) => Math.hypot(u.valToPos(row[0], 'x') - left, u.valToPos(bounded(row[1]), 'y') - top);
		let tip, least = rows[index] ? distance(rows[index]) : 0;
		for (const peer of peers.filter((p) => p.rows.length > 0)) {
			const row = rowAt(peer.rows, u.posToVal(left, 'x'));
			if (distance(row) >= least) continue;
			least = distance(row);
			tip = {time: local(new Date(row[0])), name: peer.device, text: brief(row[1]), tone: 'var(--muted)'};
		}
		return tip;
	}

	/**
	 * @param {number} value of a tick of the vertical axis
	 * @param {number} step
	 * @param {boolean} [boolean]
	 */
	#label(value, step, boolean) {
		if (this.#picture.rows.length === 0 && !this.#picture.lines?.some((l) => !l.right) && !this.#picture.forecast?.points.length) return '';
		return boolean ? ['false', 'true'][value] ?? '' : withUnit(value, step, this.#picture.unit);
	}

	/**
	 * @param {number} length of the range
	 * @param {number} width in pixels
	 * @returns {number} the least distance of ticks, so that none falls between two buckets of bars
	 */
	#tickSpace(length, width) {
		return Math.max(86, this.#picture.bars ? 0.9 * width * this.#picture.step / length : 0);
	}

	/** @param {number} time where the cursor goes */
	pointAt(time) {
		this.#u.setCursor({left: this.#u.valToPos(time, 'x'), top: this.#u.height / 2}, false);
		this.#shareCursor(time);
	}

	/**
	 * All readings are in view, with the nearest threshold of a rule or all of a panel. The band and peers are as far as they leave the readings a seventh of the height.
	 * @param {boolean} right the axis
	 * @returns {[number, number]}
	 */
	#extent(right) {
		const {rows, peers, forecast} = this.#picture, points = forecast?.points ?? [];
		const lines = this.#picture.lines?.filter((l) => Boolean(l.right) === right) ?? [];
		const values = [...rows, ...points, ...lines.flatMap((l) => l.rows)].map((r) => r[1]);
		const limits = right ? [] : this.#picture.thresholds?.map((t) => t.value) ?? [];
		const bounds = [...limits, ...points.flatMap((p) => [p[4], p[5]]), forecast?.threshold ?? values[0]];
		/** @type {(values: number[]) => [number, number]} */
		const span = (values) => values.reduce(([lo, hi], v) => [Math.min(lo, bounded(v)), Math.max(hi, bounded(v))], [Infinity, -Infinity]);
		if (values.length === 0) return [0, 1];
		if (this.#picture.bars) {
			const [lowest, highest] = span([0, ...values, ...limits]);
			return [1.06 * lowest, lowest === highest ? 1 : 1.06 * highest];
		}
		const [least, most] = span([...values, ...rows.map((r) => r[2] ?? r[1])]);
		const [below, above] = span([least, most, ...bounds, ...rows.flatMap((r) => [r[3] ?? r[1], r[4] ?? r[1]]), ...peers.flatMap((p) => p.rows.map((r) => r[1]))]);
		const reach = 3 * (most - least) || Infinity;
		const nearest = limits.toSorted((a, b) => Math.abs(a - most) - Math.abs(b - most)).slice(0, lines.length > 0 ? limits.length : 1);
		const [lo, hi] = span([Math.max(below, least - reach), Math.min(above, most + reach), ...nearest]);
		const margin = Math.max(0.06 * (hi - lo) || 0.01 * Math.abs(hi) || 1, 1e-11 * Math.abs(hi), 1e-25);
		return [lo - margin, hi + margin];
	}

	/**
	 * Everything is drawn here, in one order: the bands of uPlot go astray where they have gaps.
	 * @param {UPlot} u
	 */
	#draw(u) {
		const {ctx, bbox} = u, {rows, step, peers, range, forecast, lines = []} = this.#picture, px = uPlot.pxRatio;
		if (!range) return;
		let scale = 'y'; // of the line that is being drawn
		/** @type {(time: number, value: number) => [number, number]} */
		const at = (time, value) => [u.valToPos(time, 'x', true), Math.max(-1e5, Math.min(1e5, u.valToPos(bounded(value), scale, true)))];
		/** @type {(points: [number, number][], tone: string, alpha: number, width: number) => void} width 0 fills */
		const path = (points, tone, alpha, width) => {
			ctx.beginPath();
			for (const p of points) ctx.lineTo(...p);
			Object.assign(ctx, {globalAlpha: alpha, strokeStyle: tone, fillStyle: tone, lineWidth: width * px, lineJoin: 'round'});
			if (width > 0) ctx.stroke();
			else ctx.fill();
		};
		/** @type {(row: [number, number, ...unknown[]], tone: string, radius: number, ring?: boolean) => void} */
		const dot = (row, tone, radius, ring) => {
			ctx.beginPath();
			ctx.arc(...at(row[0], row[1]), radius * px, 0, 2 * Math.PI);
			Object.assign(ctx, {globalAlpha: 1, strokeStyle: tone, fillStyle: tone, lineWidth: 2 * px});
			if (ring) ctx.stroke();
			else ctx.fill();
		};
		const [accent, muted, bad] = ['--accent', '--muted', '--bad'].map(color);
		ctx.save();
		ctx.setLineDash([]);
		ctx.beginPath();
		ctx.rect(bbox.left, 0, bbox.width + 8 * px, bbox.top + bbox.height);
		ctx.clip();

		/** @type {Row[]} */
		const worst = [];
		for (const a of this.#picture.anomalies) {
			const from = Date.parse(a.opened), to = a.closed ? Date.parse(a.closed) + 1 : Math.max(from, forecast?.latest ?? Infinity), [first, last] = range;
			if (from > last || to < first) continue;
			const own = a.sensor === this.#sensor || a.sensor === '' || a.id === this.#chosen; // of another sensor there is only a strip
			const left = u.valToPos(Math.max(from, first), 'x', true), width = Math.max(u.valToPos(Math.min(to, last), 'x', true) - left, 2 * px);
			Object.assign(ctx, {fillStyle: a.normal ? muted : bad, globalAlpha: own ? 1 : 0.5});
			ctx.fillRect(left, bbox.top - 4 * px, width, 4 * px);
			ctx.globalAlpha = own ? 0.12 : 0;
			ctx.fillRect(left, bbox.top, width, bbox.height);
			const row = own && (a.id === this.#chosen || !this.#chosen) && rows.find((r) => r[0] >= from && r[0] <= to && r[1] === (a.value ?? r[1]));
			if (row) worst.push(row);
		}
		for (const run of runs(rows.filter((r) => r[2] !== null), step)) {
			path([...run.map((r) => at(r[0], r[4] ?? 0)), ...run.map((r) => at(r[0], r[3] ?? 0)).reverse()], accent, 0.16, 0);
		}
		for (const run of peers.flatMap((p) => runs(p.rows, step))) path(run.map((r) => at(r[0], r[1])), muted, 0.55, 1);
		/** @type {(all: [number, number, ...unknown[]][], tone: string, width?: number) => void} */
		const line = (all, tone, width = 1.5) => {
			const steps = binary(all);
			for (const run of runs(all, step)) {
				path((steps ? stepped(run) : run).map((r) => at(r[0], r[1])), tone, 1, width);
				if (run.length === 1 || lines.length < 2 && all.length * 12 * px < bbox.width) run.forEach((r) => dot(r, tone, 2.5));
			}
		};
		line(rows, accent);
		if (forecast) {
			const {points, threshold, reached} = forecast;
			for (const low of [4, 2]) path([...points.map((p) => at(p[0], p[low + 1])), ...points.map((p) => at(p[0], p[low])).reverse()], accent, 0.16, 0);
			ctx.setLineDash(dashes[1].map((n) => n * px));
			path(points.map((p) => at(p[0], p[1])), accent, 1, 1.5);
			ctx.setLineDash([]);
			if (threshold !== null) path(range.map((time) => at(time, threshold)), bad, 1, 1);
			if (threshold !== null && reached !== null) dot([reached, threshold], bad, 5, true);
		}
		if (this.#picture.bars) this.#drawBars(u);
		for (const l of this.#picture.bars ? [] : lines) {
			scale = scaleOf(l);
			ctx.setLineDash(dashes[Math.floor(l.index / tones) % dashes.length].map((n) => n * px));
			line(l.rows, color(`--series-${l.index % tones}`));
		}
		const focused = lines.find((l) => l.index === this.#focused);
		if (focused && lines.length > 1 && !this.#picture.bars) {
			scale = scaleOf(focused);
			ctx.setLineDash([]);
			line(focused.rows, color('--surface'), 6);
			line(focused.rows, color(`--series-${focused.index % tones}`), 3);
		}
		scale = 'y';
		rows.filter(outside).forEach((r) => dot(r, bad, 3));
		worst.forEach((r) => dot(r, bad, 7, true));
		this.#drawSilence(u);
		this.#drawThresholds(u);
		ctx.restore();
	}

	/** @returns {number} in pixels of the canvas */
	#barWidth() {
		const {lines = [], step} = this.#picture;
		return 0.8 * (this.#u.valToPos(step, 'x', true) - this.#u.valToPos(0, 'x', true)) / lines.length;
	}

	/** @param {UPlot} u */
	#drawBars(u) {
		const {lines = []} = this.#picture;
		const width = this.#barWidth();
		lines.forEach((l, i) => {
			const base = u.valToPos(0, scaleOf(l), true);
			u.ctx.fillStyle = color(`--series-${l.index % tones}`);
			u.ctx.globalAlpha = 1 - 0.3 * (Math.floor(l.index / tones) % dashes.length);
			for (const [time, value] of l.rows) {
				const left = u.valToPos(time, 'x', true) + (i - lines.length / 2) * width;
				const height = u.valToPos(bounded(value), scaleOf(l), true) - base;
				u.ctx.fillRect(left, base, Math.max(1, 0.92 * width), height || -uPlot.pxRatio); // zero differs from no data
			}
		});
	}

	/** @param {UPlot} u */
	#drawSilence({ctx, bbox}) {
		const {silence} = this.#picture;
		if (!silence) return;
		const px = uPlot.pxRatio;
		const left = Math.max(bbox.left, this.#u.valToPos(silence.since, 'x', true));
		const right = bbox.left + bbox.width;
		Object.assign(ctx, {globalAlpha: 0.1, fillStyle: color('--warn'), font: `${12 * px}px system-ui, sans-serif`, textAlign: 'right', textBaseline: 'top'});
		ctx.fillRect(left, bbox.top, right - left, bbox.height);
		ctx.globalAlpha = 1;
		ctx.fillText(silence.text, right, 2 * px, bbox.width); // the padding keeps it above the strip of alerts
	}

	/** @param {UPlot} u */
	#drawThresholds(u) {
		const {ctx, bbox} = u, px = uPlot.pxRatio;
		if (this.#picture.lines?.every((l) => l.right)) return; // the left axis is not shown
		Object.assign(ctx, {globalAlpha: 1, font: `${12 * px}px system-ui, sans-serif`, textAlign: 'left', textBaseline: 'bottom'});
		let left = bbox.left + 6 * px; // labels stand side by side, so that close thresholds stay legible
		for (const {rule, value, critical} of this.#picture.thresholds ?? []) {
			const tone = color(critical ? '--bad' : '--warn');
			const y = u.valToPos(bounded(value), 'y', true), label = `${rule}: ${value}`;
			if (y < bbox.top || y > bbox.top + bbox.height) continue;
			Object.assign(ctx, {fillStyle: tone, strokeStyle: tone, lineWidth: 2 * px});
			ctx.setLineDash(dashes[1].map((n) => n * px));
			ctx.stroke(new Path2D(`M${bbox.left} ${y}h${bbox.width}`));
			ctx.setLineDash([]);
			Object.assign(ctx, {strokeStyle: color('--surface'), lineWidth: 3 * px});
			const {width} = ctx.measureText(label);
			if (left + width > bbox.left + bbox.width) left = bbox.left + 6 * px;
			ctx.strokeText(label, left, y - 3 * px);
			ctx.fillText(label, left, y - 3 * px);
			left += width + 16 * px;
		}
	}
}
