package shard

import (
	"maps"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/keeping"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/machine"
)

// Copy describes settings of the cluster that every shard has in its log, because they decide how it applies entries.
type Copy struct {
	Name string
	// Documents lists the kinds of documents from which the copy is made.
	Documents []string
	// Check shows whether a shard has the copy. It is nil if the status of the shard shows that.
	Check *CopyCheck

	// Plan returns a Planner for one term of one shard.
	Plan func(*machine.Machine) Planner
	// Parallel is set if the requests may be applied in any order, and Stepwise if each one leads to further ones.
	Parallel, Stepwise bool
}

// Planner returns the requests that bring a shard up to date. It does not block.
type Planner func(*meta.State) [][]byte

// CopyCheck is a query whose answer follows from the state of the meta group.
type CopyCheck struct {
	Component device.Kind
	Query     []byte
	Answer    func(*meta.State) []byte
}

// RequestIf returns a list with the request, or nil for nil.
func RequestIf(request []byte) [][]byte {
	if request == nil {
		return nil
	}
	return [][]byte{request}
}

// DetectorCopy is the settings of the detectors. A shard keeps those of an earlier release until the cluster has any.
var DetectorCopy = detectorCopy(func() func(*meta.State) *detection.Settings {
	var parsed *detection.Settings
	var version uint64
	return func(state *meta.State) *detection.Settings {
		if documents := state.Settings[detection.Kind]; documents.Version != version {
			version = documents.Version
			parsed, _ = detection.Parse(documents.Texts[detection.Document]) // the status of the node reports an error
		}
		return parsed
	}
})

// detectorCopy calls newSource for each Planner. A source returns nil, or the same pointer while the settings are the same.
func detectorCopy(newSource func() func(*meta.State) *detection.Settings) *Copy {
	plan := func(m *machine.Machine) Planner {
		source := newSource()
		var applied *detection.Settings
		return func(state *meta.State) [][]byte {
			want := source(state)
			if want == nil || want == applied {
				return nil
			}
			requests := detectorRequests(m, want)
			if len(requests) == 0 {
				applied = want
			}
			return requests
		}
	}
	return &Copy{Name: detectorCopyName, Documents: []string{detection.Kind}, Plan: plan, Parallel: true}
}

const detectorCopyName = "detectors"

func detectorRequests(m *machine.Machine, want *detection.Settings) [][]byte {
	has := detection.Of(m.Settings())
	has.EndAfter = m.EndAfter()
	requests := want.Requests(has)
	if sensors := want.SensorSettings(); !maps.Equal(sensors, m.SensorSettings()) {
		requests = append(requests, anomalies.SetSensorSettings(sensors))
	}
	return requests
}

// DeclarationCopy is the declarations of sensors, with the defaults of mappings.
var DeclarationCopy = &Copy{
	Name:      "declarations",
	Documents: []string{sensor.Kind, meta.Mappings},
	Check: &CopyCheck{
		Component: sensor.Component,
		Query:     sensor.DigestQuery(),
		Answer:    func(state *meta.State) []byte { return sensor.Digest(declarationsOf(state), state.Meanings()) },
	},
	Plan: func(m *machine.Machine) Planner {
		return func(state *meta.State) (requests [][]byte) {
			requests = RequestIf(meaningsRequest(state, m))
			if texts := declarationsOf(state); !maps.Equal(texts, m.SensorDocuments()) {
				requests = append(requests, sensor.Request(texts))
			}
			return requests
		}
	},
}

func declarationsOf(state *meta.State) map[string]string {
	return sensor.WithDefaults(state.Settings[sensor.Kind].Texts, state.Settings[meta.Mappings].Texts)
}

// RetentionCopy is the retention rules, by which a shard notices that a change of groups shortens a retention.
var RetentionCopy = &Copy{
	Name:      "retention",
	Documents: []string{keeping.Settings},
	Check: &CopyCheck{
		Component: keeping.Component,
		Query:     keeping.RulesQuery(),
		Answer:    func(state *meta.State) []byte { return []byte(retentionOf(state)) },
	},
	Plan: func(m *machine.Machine) Planner {
		return func(state *meta.State) [][]byte {
			if text := retentionOf(state); text != m.RetentionRules() {
				return [][]byte{keeping.RulesRequest(text)}
			}
			return nil
		}
	},
}

func retentionOf(state *meta.State) string {
	return state.Settings[keeping.Settings].Texts[keeping.Settings]
}
