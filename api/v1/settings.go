package v1

import (
	"encoding/json"

	"github.com/sluice-iot/sluice/auth"
)

// SettingKind describes a kind of setting that can be applied and exported.
type SettingKind struct {
	Name     string    `json:"name" example:"rule"`
	Role     auth.Role `json:"role" doc:"role that may change it"`
	ReadRole auth.Role `json:"read_role" doc:"role that may export it"`
	Single   bool      `json:"single,omitempty" doc:"a cluster has at most one, named default"`
	Text     bool      `json:"text,omitempty" doc:"spec is a string with a YAML document"`
	Secrets  []string  `json:"secrets,omitempty" doc:"fields of spec that take references: {env: NAME}, {file: PATH} or {value: TEXT}"`
}

// SettingKindList answers GET /api/v1/settings.
type SettingKindList struct {
	Kinds []SettingKind `json:"kinds" nullable:"false"`
}

// SettingID names a setting.
type SettingID struct {
	Kind string `json:"kind"`
	Name string `json:"name" required:"false"`
}

// Setting is a rule, receiver, mapping or other document of the cluster's configuration.
type Setting struct {
	SettingID
	Spec json.RawMessage `json:"spec"`

	File  string         `json:"file,omitempty" doc:"origin, for error messages"`
	Lines map[string]int `json:"lines,omitempty" doc:"lines in file by path, such as name or spec.panels.0.title; text is the first line of a text; a list element may be omitted if it is on the line after the previous one"`
}

// SettingList answers GET /api/v1/settings/{kind}.
type SettingList struct {
	Settings []Setting `json:"settings" nullable:"false"`
}

// ApplyRequest is the body of POST /api/v1/settings.
type ApplyRequest struct {
	Settings []Setting         `json:"settings,omitempty"`
	Secrets  map[string]string `json:"secrets,omitempty" writeOnly:"true" doc:"values of the references, by env:NAME or file:PATH"`
	Delete   []SettingID       `json:"delete,omitempty"`
	Prune    []string          `json:"prune,omitempty" doc:"kinds whose other settings are deleted"`
	DryRun   bool              `json:"dry_run,omitempty"`
	Confirm  bool              `json:"confirm,omitempty" doc:"allow the changes that have a risk"`
}

// SettingAction is the effect of a request on one setting.
type SettingAction string

// The actions.
const (
	SettingCreate SettingAction = "create"
	SettingUpdate SettingAction = "update"
	SettingDelete SettingAction = "delete"
)

// SettingChange is one difference between a request and the cluster. It contains no secret.
type SettingChange struct {
	SettingID
	Action  SettingAction   `json:"action" enum:"create,update,delete"`
	Before  json.RawMessage `json:"before,omitempty"`
	After   json.RawMessage `json:"after,omitempty"`
	Secrets []string        `json:"secrets,omitempty" doc:"secret fields whose values change"`
	Risk    string          `json:"risk,omitempty" doc:"the reason why the change requires confirm"`
}

// ApplyResult answers POST /api/v1/settings.
type ApplyResult struct {
	Changes   []SettingChange `json:"changes" nullable:"false"`
	Unchanged int             `json:"unchanged"`
	Warnings  []string        `json:"warnings,omitempty"`
	Committed bool            `json:"committed" doc:"false for a dry run, and while groups are still gaining members"`
	Pending   bool            `json:"pending,omitempty" doc:"large groups need more time: repeat the request"`
}
