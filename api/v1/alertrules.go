package v1

// RuleDefinition is the body of PUT /api/v1/rules/{name}.
type RuleDefinition struct {
	Condition  string      `json:"condition" example:"temperature > coalesce(attributes.limit, -15)" doc:"condition on sensors, health fields, attributes and shadows"`
	Severity   float64     `json:"severity,omitempty" doc:"1 to 100; default: 60"`
	For        string      `json:"for,omitempty" example:"10m" doc:"how long the condition must hold before the alert opens; default: 0s"`
	Within     string      `json:"within,omitempty" example:"3d" doc:"also fire if the trend of the sensor will satisfy the condition within this time"`
	Clear      string      `json:"clear,omitempty" example:"temperature < -17" doc:"condition that must also hold for the alert to close (hysteresis)"`
	ClearAfter string      `json:"clear_after,omitempty" example:"10m" doc:"how long the condition must have ended before the alert closes; default: 0s"`
	Devices    string      `json:"devices,omitempty" example:"group = \"freezers\"" doc:"filter expression on id, groups and attributes; default: all devices"`
	Schedule   string      `json:"schedule,omitempty" example:"Mon-Fri 22:00-06:00; Sat,Sun" doc:"weekly windows in which the rule applies; default: always"`
	TimeZone   string      `json:"time_zone,omitempty" example:"Europe/Oslo" doc:"IANA time zone of the schedule; default: UTC"`
	OnOpen     *RuleAction `json:"on_open,omitempty" doc:"action when the alert opens"`
	OnClear    *RuleAction `json:"on_clear,omitempty" doc:"action when the condition ends"`
	NoData     string      `json:"no_data,omitempty" example:"15m" doc:"also raise an alert, without actions, when a sensor of the rule has had no valid value for this long, or never; default: three declared intervals, or 15m of null or invalid values"`
}

// NoDataNever is the value of RuleDefinition.NoData that turns alerts for missing data off.
const NoDataNever = "never"

// Rule is a rule with its current state.
type Rule struct {
	Name string `json:"name" example:"freezer-warm"`
	RuleDefinition
	Firing        int                `json:"firing" doc:"number of devices for which the rule is firing"`
	Pending       int                `json:"pending" doc:"number of devices that satisfy the condition, but have no alert yet"`
	Unevaluated   []UnevaluatedCount `json:"unevaluated,omitempty" doc:"selected devices for which the rule cannot be evaluated, by reason"`
	Missed        uint64             `json:"missed,omitempty" doc:"number of times the condition ended while a limit kept the alert from opening"`
	Actions       uint64             `json:"actions,omitempty" doc:"number of commands sent and shadows updated"`
	ActionsFailed uint64             `json:"actions_failed,omitempty" doc:"number of actions that were refused or skipped"`
	ActionError   string             `json:"action_error,omitempty" doc:"device and cause of the latest failed action"`
	Warnings      []string           `json:"warnings,omitempty" doc:"reasons why the rule may not work as intended"`

	Muted        int           `json:"muted,omitempty" doc:"number of devices for which the rule stays silent, because their alerts were marked as normal"`
	MutedDevices []MutedDevice `json:"muted_devices,omitempty" doc:"the first ten of them by id"`
}

// MutedDevice is a device whose alert was marked as normal while the condition of its rule lasts.
type MutedDevice struct {
	DeviceID string `json:"device_id"`
	AlertID  string `json:"alert_id"`
}

// RuleList answers GET /api/v1/rules.
type RuleList struct {
	Rules []Rule `json:"rules" nullable:"false"`
}

// UnevaluatedCount counts the devices for which a rule cannot be evaluated for one reason.
type UnevaluatedCount struct {
	Reason   string              `json:"reason" example:"no_attribute"`
	Devices  int                 `json:"devices"`
	Examples []UnevaluatedDevice `json:"examples" nullable:"false" doc:"the first three devices by id"`
}

// UnevaluatedDevice is a device for which a rule cannot be evaluated.
type UnevaluatedDevice struct {
	DeviceID string `json:"device_id"`
	Reason   string `json:"reason" example:"no_attribute"`
	Detail   string `json:"detail" example:"attributes.limit is not set"`
}

// UnevaluatedList answers GET /api/v1/rules/{name}/unevaluated.
type UnevaluatedList struct {
	Devices []UnevaluatedDevice `json:"devices" nullable:"false"`
	Next    string              `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}

// RuleTestRequest is the body of POST /api/v1/rules/test.
type RuleTestRequest struct {
	RuleDefinition
	From *Time `json:"from,omitempty" doc:"start of the period, inclusive; default: 24 hours before its end"`
	To   *Time `json:"to,omitempty" doc:"end of the period, exclusive; default: now"`
}
