package manifest

import "github.com/sluice-iot/sluice/internal/protocol/edgeproto"

// The cluster sends its messages without a subscription.
const (
	TopicDesired = edgeproto.TopicPrefix + "settings/desired" // from the cluster: a Desired, per connection and change
	TopicReport  = edgeproto.TopicPrefix + "settings/report"  // from the agent: a Report, likewise
	TopicFetch   = edgeproto.TopicPrefix + "settings/fetch"   // from the agent: a Fetch
	TopicChunk   = edgeproto.TopicPrefix + "settings/chunk"   // from the cluster: the Chunk for a Fetch
)

// Part is a group of settings that is applied, refused and rolled back as a whole.
type Part string

// The parts.
const (
	Devices   Part = "devices"
	Config    Part = "config"
	Mappings  Part = "mappings"
	Analytics Part = "analytics" // detector settings, rules and models
)

// Parts is the order in which an agent applies changes: small ones first.
var Parts = []Part{Devices, Config, Mappings, Analytics}

// Digests names a version of each part by the digest of its Index. An empty part has the digest "".
type Digests map[Part]string

// Desired tells an agent which versions to run. It keeps the parts that are omitted.
type Desired struct {
	Digests Digests `json:"digests"`
	// Retry changes when the operator wants rolled-back versions to be tried again.
	Retry string `json:"retry,omitempty"`
}

// The states of a version.
const (
	Pending    = "pending"
	Applied    = "applied"
	Refused    = "refused"
	RolledBack = "rolled back"
)

// ConfigBytesMax limits the text of a remote configuration.
const ConfigBytesMax = 1 << 20

// CauseBytesMax limits Failure.Cause, so that a Report fits into a frame and leaves room in the shadow.
const CauseBytesMax = 2 << 10

// Failure explains why a version does not run.
type Failure struct {
	Digest string `json:"digest"`
	State  string `json:"state"` // Refused or RolledBack
	Cause  string `json:"cause"`
}

// Report is the state of an agent's settings, and the reported state of its shadow.
type Report struct {
	Digests  Digests          `json:"digests"` // of the running versions
	Retry    string           `json:"retry,omitempty"`
	Failures map[Part]Failure `json:"failures,omitempty"`
}

// Outcome returns the state of the desired version of a part, and the cause of a failure.
func (r Report) Outcome(d Desired, part Part) (state, cause string) {
	digest, known := d.Digests[part]
	if running, ok := r.Digests[part]; known && ok && running == digest {
		return Applied, ""
	}
	if f, ok := r.Failures[part]; known && ok && f.Digest == digest && r.Retry == d.Retry {
		return f.State, f.Cause
	}
	return Pending, ""
}
