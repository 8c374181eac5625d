package v1

// Health is the state of a device's life, its groups, and how it is.
type Health struct {
	State    string   `json:"state" enum:"made,active,suspended,retired"`
	Since    *Time    `json:"since,omitempty" doc:"time at which the device was suspended or retired"`
	Reason   string   `json:"reason,omitempty"`
	Groups   []string `json:"groups,omitempty"`
	LastSeen *Time    `json:"last_seen,omitempty" doc:"time the latest telemetry was received; absent if there is none"`
	Rate     *Float   `json:"rate,omitempty" doc:"recent messages per hour; absent until the second message and during the first 10 s"`
	Battery  *Gauge   `json:"battery,omitempty"`
	Signal   *Gauge   `json:"signal,omitempty"`
	Severity Float    `json:"severity,omitempty" doc:"highest severity among open anomalies; absent if there are none"`

	Silent      bool  `json:"silent,omitempty" doc:"the device is active, and has sent nothing for silent_after_seconds"`
	SilentAfter Float `json:"silent_after_seconds,omitempty" doc:"three declared intervals, or else three times the longest recent gap; absent without telemetry"`
}

// Gauge is the level of a battery or of a signal, in the unit of the device.
type Gauge struct {
	Sensor string `json:"sensor" example:"rssi" doc:"source sensor or attribute"`
	Time   Time   `json:"time"`
	Value  Float  `json:"value"`
	Trend  *Float `json:"trend,omitempty" doc:"change per day, or 0 if within noise; absent with less than an hour of readings"`
	Days   *Float `json:"days,omitempty" doc:"estimated days until a draining battery reaches 0"`
}

// DeviceHealth answers GET /api/v1/devices/{id}/health.
type DeviceHealth struct {
	ID string `json:"id"`
	Health
}

// HealthList answers GET /api/v1/health.
type HealthList struct {
	Devices []DeviceHealth `json:"devices" nullable:"false"`
	Next    string         `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}
