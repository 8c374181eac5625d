// Time ranges and keys that plot.js and lines.js share. Times are milliseconds.
const [first, last] = [0, Date.UTC(2262, 0)]; // times that readings can have
const longest = 3659 * 86_400_000; // the pages accept 3660 days

/** @typedef {[from: number, to: number]} Range */

/** @param {number} time */
export const instant = (time) => new Date(time).toISOString();

/**
 * Returns the nearest range that the API accepts.
 * @param {number} from
 * @param {number} to
 * @returns {Range}
 */
export function clamped(from, to) {
	from = Math.max(first, Math.min(last, Math.floor(Math.max(from, to - longest))));
	return [from, Math.min(Math.max(Math.ceil(to), from + 10), last + 10)];
}

/**
 * Returns the range after a click on a button with data-move, or null for a reset.
 * @param {Range} range
 * @param {string} [how]
 * @returns {?Range}
 */
export function moved([from, to], how) {
	const half = (to - from) / 2;
	const by = {earlier: [-half, -half], later: [half, half], in: [half / 2, -half / 2], out: [-half, half]}[how ?? ''];
	return by ? clamped(from + by[0], to + by[1]) : null;
}

/**
 * Returns the index that a key moves the cursor to, or null if it is not a key of plots.
 * @param {KeyboardEvent} e
 * @param {number[]} times ascending, possibly with repeats
 * @param {?number} pointed time of the cursor
 * @returns {?number}
 */
export function keyed(e, times, pointed) {
	const found = times.findIndex((t) => t === pointed), i = found < 0 ? times.length - 1 : found;
	const later = times.findIndex((t) => t > times[i]);
	const to = {ArrowLeft: i - 1, ArrowRight: later < 0 ? i : later, PageUp: i - 25, PageDown: i + 25, Home: 0, End: times.length - 1}[e.key];
	if (to === undefined || times.length === 0 || e.altKey || e.ctrlKey || e.metaKey) return null;
	e.preventDefault();
	return Math.max(0, Math.min(times.length - 1, to));
}
