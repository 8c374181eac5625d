// Package duration is the one grammar for durations in flags, configuration, HTTP requests and filter expressions:
// that of [time.ParseDuration], optionally preceded by days of 24 hours. Examples: 90s, 1h30m, 7d, 1.5d, -1d12h.
//
// It has no dependencies, because state machines and API clients use it.
package duration
