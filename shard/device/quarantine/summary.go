package quarantine

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// SummaryQuery asks for a Summary.
type SummaryQuery struct {
	ID    string // a device, or a level of the topic; "" is all
	Limit int
}

// Summary counts messages, and has the latest one of the most recent devices.
type Summary struct {
	Count  int
	Latest []Message // without payloads above summaryPayloadBytesMax
}

const summaryPayloadBytesMax = 4 << 10

func (q *State) summarize(lock sync.Locker, request []byte) ([]byte, error) {
	var query SummaryQuery
	if err := json.Unmarshal(request, &query); err != nil {
		return nil, fmt.Errorf("decode quarantine query: %w", err)
	}
	var out Summary
	lock.Lock()
	for _, m := range slices.Backward(q.items) {
		if query.ID != "" && m.Device != query.ID && (m.Device != "" || !strings.Contains("/"+m.Topic+"/", "/"+query.ID+"/")) {
			continue
		}
		out.Count++
		if len(m.Payload) > summaryPayloadBytesMax {
			m.Payload = nil
		}
		if len(out.Latest) < query.Limit && !slices.ContainsFunc(out.Latest, func(o Message) bool { return o.Device == m.Device }) {
			out.Latest = append(out.Latest, m)
		}
	}
	lock.Unlock()
	return json.Marshal(out)
}
