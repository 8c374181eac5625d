package meaning

import (
	"encoding/json"
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// Kind is the kind and the name of the document in the meta group.
const Kind = "compatibility"

// BytesMax leaves room for the fields of later releases.
const BytesMax = 4 << 10

// Set has the earlier meanings that a cluster keeps. The zero value keeps none.
type Set struct {
	// IgnoreNull makes null no reading, for sensors without a setting of kind sensor.
	IgnoreNull bool `json:"ignore_null,omitempty"`
	// ExactSensorNames keeps a name from selecting tagged series in exports and ungrouped aggregates.
	ExactSensorNames bool `json:"exact_sensor_names,omitempty"`
	// LiteralReferences keeps ${env:NAME} in the texts of applied settings, except for the variables of exports.
	LiteralReferences bool `json:"literal_references,omitempty"`
	// ActOnEveryAlert lets rules of version 0 act on tagged series, wrong clocks and readings beyond a limit.
	ActOnEveryAlert bool `json:"act_on_every_alert,omitempty"`
	// EvaluateFutureReadings lets rules read values from the future while a device also sends current ones.
	EvaluateFutureReadings bool `json:"evaluate_future_readings,omitempty"`
}

// Inherited returns the meanings that a cluster keeps when its level rises. Log replay depends on the result, so it must never
// change for released levels.
func Inherited(from, to uint32) Set {
	if from >= feature.Version11 || to < feature.StoredMeanings {
		return Set{}
	}
	return Set{
		IgnoreNull:             true,
		ExactSensorNames:       true,
		LiteralReferences:      true,
		ActOnEveryAlert:        from >= feature.Alerting,
		EvaluateFutureReadings: from >= feature.Alerting,
	}
}

// Text returns the document, which is empty for the zero value.
func (s Set) Text() string {
	if s == (Set{}) {
		return ""
	}
	text, _ := json.Marshal(s) // it has only booleans
	return string(text)
}

// Parse is the inverse of Text.
func Parse(text string) (s Set, err error) {
	if text == "" {
		return s, nil
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return Set{}, fmt.Errorf("decode compatibility setting: %w", err)
	}
	return s, nil
}

// Check validates the document, for package cluster/settings.
func Check(texts map[string]string, name string) error {
	_, err := Parse(texts[name])
	return err
}
