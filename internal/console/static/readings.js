// The table of a device's readings: its date is in the zone of the browser.
import {localizeDates} from './dates.js';

localizeDates(/** @type {HTMLFormElement} */ (document.getElementById('reading-filters')));
