package managed

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

// localFile is the part that holds a config.Source as JSON. The cluster does not see it.
const localFile manifest.Part = "file"

// allParts is ordered by the likelihood that a part prevents a start.
var allParts = []manifest.Part{localFile, manifest.Config, manifest.Analytics, manifest.Mappings, manifest.Devices}

var partNames = map[manifest.Part]string{
	localFile: "local configuration", manifest.Config: "remote configuration", manifest.Analytics: "rules and models",
	manifest.Mappings: "mappings", manifest.Devices: "device list",
}

// state is the durable state of a Manager.
type state struct {
	Histories map[manifest.Part]history          `json:"histories"`
	Failures  map[manifest.Part]manifest.Failure `json:"failures"`
	Retry     string                             `json:"retry,omitempty"`
	// Running is set while a process runs a trial. If it is set at a start, that process did not stop cleanly.
	Running bool `json:"running,omitempty"`
	// Kills counts such starts since the latest change.
	Kills int `json:"kills,omitempty"`
	// BadModels has the version.Models of the latest crash. A changed rule must not bring these models back.
	BadModels manifest.Failure `json:"bad_models,omitzero"`
}

func newState() state {
	s := state{Histories: map[manifest.Part]history{}, Failures: map[manifest.Part]manifest.Failure{}}
	for _, part := range allParts {
		s.Histories[part] = history{{}}
	}
	return s
}

// digests lists the versions that must stay on disk. A failed one stays so that a retry transfers nothing.
func (s *state) digests() (list []string) {
	for part, h := range s.Histories {
		list = append(list, s.Failures[part].Digest)
		for _, v := range h {
			list = append(list, v.Digest)
		}
	}
	return list
}

type version struct {
	Digest string `json:"digest"`
	// Reconnect is set until the agent has reached the cluster with the version's uplink settings.
	Reconnect bool `json:"reconnect,omitempty"`
	// Models identifies the model files in a version of the analytics.
	Models string `json:"models,omitempty"`
}

// history lists the last good version of a part, followed by the versions on trial. It is never empty.
type history []version

func (h history) latest() version { return h[len(h)-1] }

func (h history) onTrial() bool { return len(h) > 1 }

func (h history) hasNewModels() bool {
	return h.latest().Models != "" && h.latest().Models != h[0].Models
}

// with returns a new history that ends with v. Of the earlier trials, it keeps the latest that has reconnected.
func (h history) with(v version) history {
	if h = h.connected(); h.onTrial() {
		return history{h[0], h.latest(), v}
	}
	return history{h[0], v}
}

// connected omits a version that has yet to reconnect.
func (h history) connected() history {
	if h.latest().Reconnect {
		return h[:len(h)-1]
	}
	return h
}

// through returns the history up to a version, or nil.
func (h history) through(digest string) history {
	for i, v := range slices.Backward(h) {
		if v.Digest == digest {
			return h[:i+1]
		}
	}
	return nil
}
