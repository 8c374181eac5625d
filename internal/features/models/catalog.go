package models

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind is the kind of settings that has one document per model.
const Kind = "models"

const (
	modelsMax        = 32 // each assigned one reads the whole feed
	versionsMax      = 32
	assignmentsMax   = 1000
	documentBytesMax = 512 << 10
	noteBytesMax     = 500
)

var validName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,47}$`)

// CheckName validates the name of a model.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("invalid model name %.80q: use up to 48 letters, digits, _ and -, beginning with a letter", name)
	}
	return nil
}

// document is a model in the settings.
type document struct {
	name string

	Kind        string               `json:"kind"`
	Last        int                  `json:"last"` // the number of a deleted version is not used again
	Versions    []version            `json:"versions"`
	Assignments []v1.ModelAssignment `json:"assignments,omitempty"`
}

type version struct {
	v1.ModelVersion
	Bucket bool `json:"bucket,omitempty"`
}

func (v *version) ref() blob.Ref { return blob.Ref{SHA256: v.SHA256, Size: v.Size, Bucket: v.Bucket} }

func parse(name, text string) (*document, error) {
	if text == "" {
		return nil, statusError{fmt.Errorf("model %.80q does not exist: see `sluice model list`", name), v1.ErrNotFound}
	}
	d := &document{name: name}
	if err := json.Unmarshal([]byte(text), d); err != nil {
		return nil, fmt.Errorf("decode model %s: %w", name, err)
	}
	return d, nil
}

// parseAll returns the valid documents, sorted by name.
func parseAll(texts map[string]string) (docs []*document, err error) {
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if d, invalid := parse(name, texts[name]); invalid != nil {
			err = errors.Join(err, invalid)
		} else {
			docs = append(docs, d)
		}
	}
	return docs, err
}

// text returns "" for a model without versions, which removes it.
func (d *document) text() (string, error) {
	if len(d.Versions) == 0 {
		return "", nil
	}
	text, err := json.Marshal(d)
	return string(text), err
}

// check refuses a model that reads the output of any model, or whose output one reads.
func check(texts map[string]string, _ string) error {
	docs, _ := parseAll(texts) // the status names those that are invalid
	writers := map[string]string{}
	for _, d := range docs {
		for _, series := range d.series() {
			writers[series] = d.name
		}
	}
	for _, d := range docs {
		for i := range d.Versions {
			for _, sensor := range d.sensors(&d.Versions[i]) {
				if writer := writers[sensor]; writer != "" {
					return fmt.Errorf("model %s would read %q, which is an output of model %s: outputs cannot be inputs", d.name, sensor, writer)
				}
			}
		}
	}
	return nil
}

// version returns the latest version if number is 0.
func (d *document) version(number int) (*version, error) {
	for i := len(d.Versions) - 1; i >= 0; i-- {
		if v := &d.Versions[i]; v.Version == number || number == 0 {
			return v, nil
		}
	}
	return nil, statusError{fmt.Errorf("model %s has no version %d: see `sluice model show %[1]s`", d.name, number), v1.ErrNotFound}
}

func (d *document) sensors(v *version) []string {
	if d.Kind == scoring.KindDetector {
		return v.Features
	}
	features, err := scoring.ParseFeatures(v.Features, v.Missing)
	if err != nil { // loading the version reports it
		return nil
	}
	return features.Sensors
}

// series lists the outputs of all versions, those of the latest first.
func (d *document) series() (names []string) {
	for _, v := range slices.Backward(d.Versions) {
		for _, output := range v.Outputs {
			if name := scoring.Series(d.name, output); output != scoring.Discard && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// assigned returns the version that runs on a device, or 0. An assignment to the device overrides those to its groups, of which the
// highest version wins, and these override one to all devices.
func (d *document) assigned(dev *machine.Device) int {
	var groups []string
	for _, a := range dev.Attributes {
		if a.Key == telemetry.FleetGroup {
			groups = slices.Collect(telemetry.Items(a.Value))
		}
	}
	ofGroups, ofAll := 0, 0
	for _, a := range d.Assignments {
		switch {
		case a.Device == dev.ID:
			return a.Version
		case a.Group != "" && slices.Contains(groups, a.Group):
			ofGroups = max(ofGroups, a.Version)
		case a.Group == "" && a.Device == "":
			ofAll = a.Version
		}
	}
	if ofGroups == 0 {
		return ofAll
	}
	return ofGroups
}

func (d *document) describe() v1.Model {
	m := v1.Model{Name: d.name, Kind: d.Kind, Series: d.series(), Assignments: append([]v1.ModelAssignment{}, d.Assignments...)}
	for _, v := range d.Versions {
		m.Versions = append(m.Versions, v.ModelVersion)
	}
	return m
}

func consumerOf(model string) string { return feed.ModelPrefix + model }

// FilesOf lists the files of the models in the settings.
func FilesOf(texts map[string]string) (refs []blob.Ref) {
	docs, _ := parseAll(texts)
	for _, d := range docs {
		for i := range d.Versions {
			refs = append(refs, d.Versions[i].ref())
		}
	}
	return refs
}

// Relocate records in restored settings whether the files are now in a bucket.
func Relocate(texts map[string]string, bucket bool) (err error) {
	docs, _ := parseAll(texts)
	for _, d := range docs {
		for i := range d.Versions {
			d.Versions[i].Bucket = bucket
		}
		if texts[d.name], err = d.text(); err != nil {
			return err
		}
	}
	return nil
}

// statusError has the text of one error and the HTTP status of another.
type statusError struct {
	error
	status error
}

func (e statusError) Is(target error) bool { return target == e.status }

func invalid(format string, args ...any) error {
	return statusError{fmt.Errorf(format, args...), v1.ErrInvalid}
}

func conflict(format string, args ...any) error {
	return statusError{fmt.Errorf(format, args...), v1.ErrConflict}
}
