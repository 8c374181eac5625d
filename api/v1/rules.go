package v1

import (
	"encoding/json"
	"strings"
)

// RuleAction is what a rule does to the device: it sends a command, sets the desired state of a shadow, or both.
type RuleAction struct {
	Command string          `json:"command,omitempty" example:"start-compressor" doc:"name of the command to send"`
	Payload json.RawMessage `json:"payload,omitempty" doc:"JSON content of the command; default: an object with its name"`
	Timeout string          `json:"timeout,omitempty" doc:"time until the command expires; default: 1h, or 5m for a write to a machine"`
	Desired json.RawMessage `json:"desired,omitempty" doc:"JSON object to merge into the desired state of the shadow"`
	Shadow  string          `json:"shadow,omitempty" doc:"name of the shadow; default: the classic shadow"`
}

// Summary names the command and the shadow, without their content.
func (a *RuleAction) Summary() string {
	var parts []string
	if a.Command != "" {
		parts = append(parts, "command "+a.Command)
	}
	if len(a.Desired) > 0 {
		parts = append(parts, strings.TrimSpace("shadow "+a.Shadow))
	}
	return strings.Join(parts, " and ")
}

// BacktestAlertsMax is how many alerts a Backtest lists.
const BacktestAlertsMax = 1000

// Backtest is what a rule would have raised on stored readings.
type Backtest struct {
	From          Time            `json:"from"`
	To            Time            `json:"to"`
	Devices       int             `json:"devices" doc:"number of selected devices that have a sensor of the rule"`
	Readings      int64           `json:"readings" doc:"number of readings evaluated"`
	Total         int             `json:"total" doc:"number of alerts, including those that are not listed"`
	FiringDevices int             `json:"firing_devices" doc:"number of devices with at least one alert"`
	Alerts        []BacktestAlert `json:"alerts" nullable:"false" doc:"the earliest 1,000, in the order in which they opened"`
	Warnings      []string        `json:"warnings,omitempty" doc:"why the rule may never fire, such as a sensor that no device has reported"`

	NoData int `json:"no_data,omitempty" doc:"number of the alerts in total that no_data has raised"`
}

// BacktestAlert is an anomaly that a rule would have raised.
type BacktestAlert struct {
	DeviceID  string `json:"device_id"`
	Opened    Time   `json:"opened"`
	Closed    *Time  `json:"closed,omitempty" doc:"absent if it is still open at the end of the period"`
	Sensor    string `json:"sensor"`
	Value     *Float `json:"value,omitempty" doc:"reading when it opened; absent for a text"`
	Threshold *Float `json:"threshold,omitempty" doc:"number with which the rule compares the reading"`
	Detail    string `json:"detail" example:"temperature is -12.5 (> -15)" doc:"the same in words, also for a text"`
}
