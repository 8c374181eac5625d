package v1

import "strings"

// ModelBytesMax is the size of the largest model file.
const ModelBytesMax = 64 << 20

// The states of a model.
const (
	ModelUnassigned = "unassigned"
	ModelRunning    = "running"
	ModelFailing    = "failing"
)

// ModelSpec connects an ONNX model to sensors. In an upload, empty fields are taken from the file.
type ModelSpec struct {
	Features []string `json:"features" nullable:"false" doc:"SENSOR or SENSOR:FUNCTION:READINGS for each input column"`
	Outputs  []string `json:"outputs" nullable:"false" doc:"name of each output column; _ discards it"`
	Missing  string   `json:"missing" enum:"hold,nan" doc:"value of a sensor that is absent from a row: its latest one, or NaN"`
}

// ModelVersion is an uploaded model file. It never changes.
type ModelVersion struct {
	Version int    `json:"version"`
	SHA256  string `json:"sha256"`
	Size    int64  `json:"size"`
	Created Time   `json:"created"`
	Note    string `json:"note,omitempty"`
	ModelSpec
}

// ModelAssignment runs a version on a device, on a group or, without either, on all devices.
type ModelAssignment struct {
	Version int    `json:"version"`
	Group   string `json:"group,omitempty"`
	Device  string `json:"device_id,omitempty"`
}

// Target describes the devices in words.
func (a ModelAssignment) Target() string {
	switch {
	case a.Group != "":
		return "group " + a.Group
	case a.Device != "":
		return "device " + a.Device
	}
	return "all devices"
}

// Where returns the filter expression that selects the devices, or "" for all.
func (a ModelAssignment) Where() string {
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace
	switch {
	case a.Group != "":
		return `group = "` + quote(a.Group) + `"`
	case a.Device != "":
		return `id = "` + quote(a.Device) + `"`
	}
	return ""
}

// ModelStatus sums what the nodes report. Their counts start at zero when they restart.
type ModelStatus struct {
	State       string `json:"state" enum:"unassigned,running,failing"`
	Lag         *int64 `json:"lag,omitempty" doc:"readings of all devices that the model has not examined yet; absent if unknown"`
	Rows        int64  `json:"rows" doc:"rows scored"`
	Failed      int64  `json:"failed" doc:"rows for which the model returned an error, NaN or an infinity"`
	Waiting     string `json:"waiting,omitempty" doc:"a device that lacks the history for a row, and why"`
	Stale       string `json:"stale,omitempty" doc:"present if a detector is in alert most of the time, and probably needs retraining"`
	LastError   string `json:"last_error,omitempty"`
	LastErrorAt *Time  `json:"last_error_at,omitempty"`
}

// Model is a trained detector or an ONNX model, with all its versions.
type Model struct {
	Name        string            `json:"name"`
	Kind        string            `json:"kind" enum:"detector,onnx"`
	Series      []string          `json:"series" nullable:"false" doc:"sensors under which the outputs are stored"`
	Versions    []ModelVersion    `json:"versions" nullable:"false" doc:"oldest first"`
	Assignments []ModelAssignment `json:"assignments" nullable:"false"`
	ModelStatus
}

// ModelList answers GET /api/v1/models.
type ModelList struct {
	Models []Model `json:"models" nullable:"false"`
}

// ModelTargets is the body of POST /api/v1/models/{name}/assign and /unassign.
type ModelTargets struct {
	Version int      `json:"version,omitempty" minimum:"0" doc:"to assign; default: the latest"`
	Groups  []string `json:"groups,omitempty"`
	Devices []string `json:"devices,omitempty"`
	All     bool     `json:"all,omitempty" doc:"assign to all devices, or remove all assignments"`
}

// ModelAssignments answers these requests.
type ModelAssignments struct {
	Assignments []ModelAssignment `json:"assignments" nullable:"false" doc:"all assignments of the model"`
	Warnings    []string          `json:"warnings,omitempty"`
}
