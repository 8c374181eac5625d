package v1

// EventKind says what happened to an anomaly.
type EventKind string

// The kinds of events; the text is the name of the server-sent event.
const (
	EventOpened  EventKind = "opened"
	EventChanged EventKind = "changed" // worse than before, still open
	EventClosed  EventKind = "closed"
	EventGap     EventKind = "gap" // events may be missing here: list /api/v1/anomalies
)
