package relay

import (
	"cmp"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// nextJobToken identifies the responses to the relay's own requests.
const nextJobToken = "sluice-edge-relay"

// nextJob restores a notify-next that was missed during an outage. A device asks for its next job when it reconnects, but
// behind the agent it does not notice the outage. It must not be told of an execution twice.
type nextJob struct {
	filters  int    // that include the device's notify-next
	known    string // the latest execution that the device was told of
	restored bool   // known came from the relay, and the cluster's notification may follow
	asking   bool   // the device's own request is unanswered
}

func jobsPrefix(device string) string { return "$aws/things/" + device + "/jobs/" }

func nextJobRequest(device string) *edge.Packet {
	return &edge.Packet{Topic: jobsPrefix(device) + "$next/get", Payload: []byte(`{"clientToken":"` + nextJobToken + `"}`)}
}

func asksForNextJob(operation string) bool {
	return strings.HasPrefix(operation+"/", "start-next/") || strings.HasPrefix(operation, "$next/get")
}

func (s *subscription) announcesJobs() bool {
	return s.device != "+" && session.Matches(s.filter, jobsPrefix(s.device)+"notify-next")
}

func (r *Relay) watchJobs(s *subscription, delta int) {
	if !s.announcesJobs() {
		return
	}
	j := cmp.Or(r.nextJobs[s.device], &nextJob{})
	r.nextJobs[s.device] = j
	if j.filters += delta; j.filters == 0 {
		delete(r.nextJobs, s.device)
	}
}

// Requested notes a request that is about to be queued.
func (r *Relay) Requested(topic string) {
	device := Device(topic)
	r.mu.Lock()
	defer r.mu.Unlock()
	if j := r.nextJobs[device]; j != nil && asksForNextJob(strings.TrimPrefix(topic, jobsPrefix(device))) {
		j.asking = true
	}
}

// trackJobs returns the message that local clients receive for m, or nil.
func (r *Relay) trackJobs(device string, m *edge.Packet) *edge.Packet {
	operation, _ := strings.CutPrefix(m.Topic, jobsPrefix(device))
	if operation != "notify-next" && !asksForNextJob(operation) {
		return m
	}
	document := gjson.ParseBytes(m.Payload)
	execution := document.Get("execution")
	id := execution.Get("[jobId,executionNumber,queuedAt]").Raw
	r.mu.Lock()
	defer r.mu.Unlock()
	j := cmp.Or(r.nextJobs[device], &nextJob{})
	switch {
	case document.Get("clientToken").Str == nextJobToken:
		if j.asking || id == j.known || execution.Get("status").Str != "QUEUED" {
			return nil
		}
		j.known, j.restored = id, true
		return &edge.Packet{Topic: jobsPrefix(device) + "notify-next", Payload: []byte(document.Get("{timestamp,execution}").Raw)}
	case operation != "notify-next":
		j.asking = false
	case j.restored && id == j.known:
		m = nil
	}
	j.known, j.restored = id, j.restored && m != nil && id == j.known
	return m
}
