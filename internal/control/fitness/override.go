package fitness

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind names the kind of setting and its only document.
const Kind = "fitness"

// Choice is the operator's verdict on a node.
type Choice string

// The choices.
const (
	ForceFit   Choice = "fit"
	ForceUnfit Choice = "unfit"
)

// Override is the fitness setting. The zero value overrides nothing.
type Override struct {
	Manual bool                        `json:"manual,omitempty"` // measurements make no node unfit
	Nodes  map[telemetry.NodeID]Choice `json:"nodes,omitempty"`
}

// ParseOverride accepts "" as the zero value.
func ParseOverride(text string) (o Override, _ error) {
	if text == "" {
		return o, nil
	}
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		return Override{}, fmt.Errorf("parse the fitness setting: %w", err)
	}
	for id, choice := range o.Nodes {
		if choice != ForceFit && choice != ForceUnfit {
			return Override{}, fmt.Errorf("invalid fitness %q of node %s: use fit or unfit", choice, id)
		}
	}
	return o, nil
}

// SettingsKind describes the document, which is read on demand.
func SettingsKind() settings.Kind {
	return settings.Kind{Name: Kind, Max: 1, BytesMax: 16 << 10, Check: func(texts map[string]string, name string) error {
		_, err := ParseOverride(texts[name])
		return err
	}}
}

// Notices keeps an override that suppresses alarms from being forgotten.
func (o Override) Notices() (out []string) {
	if o.Manual {
		out = append(out, "the fitness setting is manual: slow or partly unreachable nodes stay in service")
	}
	for _, id := range slices.Sorted(maps.Keys(o.Nodes)) {
		if o.Nodes[id] == ForceFit {
			out = append(out, fmt.Sprintf("the fitness setting keeps node %s in service regardless of measurements", id))
		}
	}
	return out
}
