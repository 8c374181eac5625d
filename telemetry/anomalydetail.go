package telemetry

import "strings"

// detailMark separates the shares of an untyped record from its description.
const detailMark = "\x1f"

// Describe sets the shares of the sensors, and what was unusual in words.
func (a *Anomaly) Describe(shares, detail string) {
	if a.Shares = shares; a.Kind != "" {
		a.Detail = detail
	} else if detail != "" {
		a.Shares += detailMark + detail
	}
}

// Description returns what Describe has set.
func (a *Anomaly) Description() (shares, detail string) {
	if a.Kind != "" {
		return a.Shares, a.Detail
	}
	if i := strings.LastIndex(a.Shares, detailMark); i >= 0 {
		return a.Shares[:i], a.Shares[i+len(detailMark):]
	}
	return a.Shares, ""
}

// Past reports whether the anomaly was found in a backlog: in readings that arrived after newer ones, or by an edge agent
// during an outage.
func (a *Anomaly) Past() bool {
	return a.Backlog || a.Kind == "" && strings.Contains(a.ID[len(a.Source()):], "-p")
}
