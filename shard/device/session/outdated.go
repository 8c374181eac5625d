package session

import (
	"slices"
	"strings"
)

// outdates reports whether a message on a topic says how things are, so that those before it are wrong: the notices of jobs do. A
// device that comes back must not begin a job that was canceled while it was away.
func outdates(topic string) bool {
	rest, ok := strings.CutPrefix(topic, "$aws/things/")
	if !ok {
		return false
	}
	_, rest, _ = strings.Cut(rest, "/")
	return strings.HasPrefix(rest, "jobs/notify")
}

// dropOutdated leaves the latest message of each such topic in the queue of a session that is resumed. s has been touched.
func (st *State) dropOutdated(s *state) {
	var later map[string]bool
	for i := range slices.Backward(s.queue) {
		switch it := &s.queue[i]; {
		case it.acked || it.Released || !outdates(it.Message.Topic):
		case later[it.Message.Topic]:
			st.settle(s, it)
		case later == nil:
			later = map[string]bool{it.Message.Topic: true}
		default:
			later[it.Message.Topic] = true
		}
	}
	if later != nil {
		st.trim(s)
	}
}
