package v1

import (
	"encoding/json"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// SettingKind describes a kind of setting that can be applied and exported.
type SettingKind struct {
	Name     string    `json:"name" example:"rule"`
	Role     rbac.Role `json:"role" doc:"role that may change it"`
	ReadRole rbac.Role `json:"read_role" doc:"role that may export it"`
	Single   bool      `json:"single,omitempty" doc:"a cluster has at most one, named default"`
	Text     bool      `json:"text,omitempty" doc:"spec is a string with a YAML document"`
	Secrets  []string  `json:"secrets,omitempty" doc:"fields of spec that take references: {env: NAME}, {file: PATH} or {value: TEXT}"`
	Owners   bool      `json:"owners,omitempty" doc:"owners are recorded; always true"`

	Description string         `json:"description,omitempty"`
	Guide       string         `json:"guide,omitempty" example:"guides/rules.md" doc:"page of the manual"`
	Example     string         `json:"example,omitempty" doc:"a spec as YAML"`
	Fields      []SettingField `json:"fields,omitempty" doc:"top-level fields of spec, unless it is a text"`
}

// SettingField is a field of a spec.
type SettingField struct {
	Name        string `json:"name"`
	Description string `json:"description,omitempty"`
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

	RenamedFrom string   `json:"renamed_from,omitempty" doc:"earlier name, whose state the setting keeps; no effect once the new name exists"`
	Owners      []string `json:"owners,omitempty" doc:"only a group can have several; ignored in requests"`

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

	Owner      string   `json:"owner,omitempty" doc:"owns the settings and memberships of the request, and prunes no others"`
	PruneOwned bool     `json:"prune_owned,omitempty" doc:"prune every kind of which the owner has settings"`
	TakeOver   []string `json:"take_over,omitempty" doc:"owners from which the settings of the request may be taken; none stands for no owner"`

	ConfirmEffects []EffectType `json:"confirm_effects,omitempty" doc:"allow only the effects of these types; note is not allowed"`

	Edit bool `json:"edit,omitempty" doc:"the settings are edited exports: they keep their owners, and a reference without a value keeps the stored secret unless its destination changes"`
}

// NoOwner stands for the absence of an owner in ApplyRequest.TakeOver and SettingChange.TakenFrom.
const NoOwner = "none"

// WarningHeader has one percent-encoded effect of a request that has changed a single setting. It may be repeated.
const WarningHeader = "Sluice-Warning"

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

	RenamedFrom string `json:"renamed_from,omitempty"`
	TakenFrom   string `json:"taken_from,omitempty" doc:"the previous owner, or none"`
}

// EffectType classifies a consequence of changing settings.
type EffectType string

// The types of effects.
const (
	EffectMissingReference EffectType = "missing_reference"
	EffectLockedOut        EffectType = "locked_out"
	EffectTopicsDropped    EffectType = "topics_dropped"
	EffectAlertsClosed     EffectType = "alerts_closed"
	EffectRecordsDropped   EffectType = "records_dropped"
	EffectCommands         EffectType = "commands"
	EffectSeriesDropped    EffectType = "series_dropped"
	EffectUncovered        EffectType = "uncovered"
	EffectUnrouted         EffectType = "unrouted"
	EffectNote             EffectType = "note"
)

// SettingEffect is a consequence of a request. It may concern a setting that does not change itself.
type SettingEffect struct {
	SettingID
	Type    EffectType `json:"type" doc:"missing_reference, locked_out, topics_dropped, series_dropped, uncovered, unrouted, alerts_closed, records_dropped, commands or note"`
	Count   int        `json:"count,omitempty" doc:"of clients, topics, series, alerts, records or devices"`
	Names   []string   `json:"names,omitempty" doc:"up to 1,000 dropped series, each as a device and a sensor"`
	Missing *SettingID `json:"missing,omitempty" doc:"the target of a missing reference"`
	Message string     `json:"message"`
	Confirm bool       `json:"confirm,omitempty" doc:"the request requires confirm"`
}

// ApplyResult answers POST /api/v1/settings.
type ApplyResult struct {
	Changes   []SettingChange `json:"changes" nullable:"false"`
	Unchanged int             `json:"unchanged"`
	Warnings  []string        `json:"warnings,omitempty"`
	Effects   []SettingEffect `json:"effects,omitempty" doc:"also in warnings"`
	Committed bool            `json:"committed" doc:"false for a dry run, and while groups are still gaining members"`
	Pending   bool            `json:"pending,omitempty" doc:"large groups need more time: repeat the request"`
}
