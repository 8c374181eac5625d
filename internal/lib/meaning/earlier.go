package meaning

import (
	"encoding/json"
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// This file has the meanings that a cluster inherits from levels below feature.Minimum.

// Kind is the kind and the name of the document in the meta group.
const Kind = "compatibility"

// Set has the earlier meanings of a cluster. The zero value has none. Its JSON form is part of the digest of a shard, so no
// field may be removed.
type Set struct {
	// IgnoreNull makes null no reading, for sensors without a setting of kind sensor.
	IgnoreNull        bool `json:"ignore_null,omitempty"`
	ExactSensorNames  bool `json:"exact_sensor_names,omitempty"` // unused
	LiteralReferences bool `json:"literal_references,omitempty"` // unused
	// ActOnEveryAlert lets rules of version 0 act on tagged series, wrong clocks and readings beyond a limit.
	ActOnEveryAlert bool `json:"act_on_every_alert,omitempty"`
	// EvaluateFutureReadings lets rules read values from the future while a device also sends current ones.
	EvaluateFutureReadings bool `json:"evaluate_future_readings,omitempty"`

	// The remaining fields are the meanings of version 1.1. They can be stored from feature.Version13.

	NarrowGroupAccess     bool `json:"narrow_group_access,omitempty"`     // unused
	ExactNamesInReadings  bool `json:"exact_names_in_readings,omitempty"` // unused
	SkipMissingValues     bool `json:"skip_missing_values,omitempty"`     // unused
	AdaptiveStateLookback bool `json:"adaptive_state_lookback,omitempty"` // unused
	// IgnorePlannedValues keeps rules from evaluating a planned value when its time comes.
	IgnorePlannedValues bool `json:"ignore_planned_values,omitempty"`
	FewerConfirmations  bool `json:"fewer_confirmations,omitempty"`  // unused
	RestoreWithoutHold  bool `json:"restore_without_hold,omitempty"` // unused
}

// Inherited returns the meanings that a cluster keeps when its level rises. Log replay depends on the result, so it must never
// change for released levels.
func Inherited(from, to uint32) Set {
	if from >= feature.StoredMeanings || to < feature.StoredMeanings {
		return Set{}
	}
	all := Set{
		IgnoreNull:             from < feature.Version11,
		ExactSensorNames:       from < feature.Version11,
		LiteralReferences:      from < feature.Version11,
		ActOnEveryAlert:        from < feature.Version11 && from >= feature.Alerting,
		EvaluateFutureReadings: from < feature.Version11 && from >= feature.Alerting,

		NarrowGroupAccess:     true,
		ExactNamesInReadings:  true,
		SkipMissingValues:     true,
		AdaptiveStateLookback: true,
		IgnorePlannedValues:   true,
		FewerConfirmations:    true,
		RestoreWithoutHold:    true,
	}
	return all.knownAt(to)
}

// Level returns the lowest feature level that can store the set.
func (s Set) Level() uint32 {
	if s != s.knownAt(feature.StoredMeanings) {
		return feature.Version13
	}
	return feature.StoredMeanings
}

// knownAt omits the fields that a node of the level would drop.
func (s Set) knownAt(level uint32) Set {
	if level >= feature.Version13 {
		return s
	}
	return Set{
		IgnoreNull:             s.IgnoreNull,
		ExactSensorNames:       s.ExactSensorNames,
		LiteralReferences:      s.LiteralReferences,
		ActOnEveryAlert:        s.ActOnEveryAlert,
		EvaluateFutureReadings: s.EvaluateFutureReadings,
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
