package transfer

// Mark identifies the history of a shard's log up to one entry. Index and term do not: a cluster that was rolled back or recovered
// gives both to other entries, under the same cluster id.
type Mark struct {
	// Timeline is the latest one that began at or before the entry; empty below feature level 9.
	Timeline string `json:"timeline,omitempty"`
	// Sum is a checksum of the entry and those just before it, Entries in all; 0 if the log was truncated there.
	Entries int    `json:"entries,omitempty"`
	Sum     uint64 `json:"sum,omitempty"`
}

// Compare compares a recorded mark with the one that a cluster has for the same entry now. If neither result is true, the log was
// truncated in between and the marks cannot tell. A nil mark is from a release without marks; then only index and term count.
func (m *Mark) Compare(now *Mark) (same, diverged bool) {
	if m == nil || now == nil {
		return true, false
	}
	timelines := m.Timeline != "" && now.Timeline != ""
	switch {
	case timelines && m.Timeline != now.Timeline:
		return false, true
	case m.Entries == now.Entries:
		return m.Sum == now.Sum, m.Sum != now.Sum
	}
	return timelines || m.Entries == 0, false
}
