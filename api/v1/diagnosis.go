package v1

// Cause is a reason why data is missing or wrong.
type Cause string

// The causes, in the order of a message's way.
const (
	CauseNeverConnected Cause = "never_connected"
	CauseLoginRefused   Cause = "login_refused"
	CauseDisconnected   Cause = "disconnected"
	CauseNoTelemetry    Cause = "no_telemetry"
	CausePublishRefused Cause = "publish_refused"
	CauseUnreadTopic    Cause = "unread_topic"
	CausePayloadRefused Cause = "payload_refused"
	CauseNotStored      Cause = "not_stored"
	CauseMergedSeries   Cause = "merged_series"
	CauseValueLost      Cause = "value_lost"
	CauseIgnoredKey     Cause = "ignored_key"
	CauseWrongClock     Cause = "wrong_clock"
	CauseInactive       Cause = "inactive"
	CauseSilent         Cause = "silent"
	CauseStaleSensor    Cause = "stale_sensor"
)

// Diagnosis answers GET /api/v1/diagnosis.
type Diagnosis struct {
	ID       string   `json:"id"`
	LastSeen *Time    `json:"last_seen,omitempty" doc:"time at which the latest telemetry was received"`
	Reasons  []Reason `json:"reasons" nullable:"false" doc:"empty if no problem was found"`
	Warnings []string `json:"warnings,omitempty" doc:"checks that could not be made"`
}

// Reason is one problem of a device or client, with its remedy.
type Reason struct {
	Cause Cause  `json:"cause" example:"unread_topic"`
	ID    string `json:"id" doc:"device or client id; empty if the message names none"`
	Text  string `json:"text"`
	Next  string `json:"next_step"`

	Last        Time              `json:"last,omitempty" doc:"latest occurrence"`
	Topic       string            `json:"topic,omitempty"`
	Messages    uint64            `json:"messages,omitempty" doc:"sampled messages on an unread topic"`
	Sensor      string            `json:"sensor,omitempty"`
	Quarantined string            `json:"quarantined,omitempty" doc:"id of the latest quarantined message"`
	Mapping     *SuggestedMapping `json:"mapping,omitempty"`
}

// SuggestedMapping would store the messages of a topic.
type SuggestedMapping struct {
	Name    string   `json:"name"`
	Ready   bool     `json:"ready" doc:"it is a built-in mapping"`
	Rules   string   `json:"rules"`
	Device  string   `json:"device_id,omitempty" doc:"device that it gives for the sampled message"`
	Sensors []string `json:"sensors,omitempty" doc:"first sensors that it gives"`
}

// DiagnosisSummary answers GET /api/v1/diagnosis/summary.
type DiagnosisSummary struct {
	Time     Time         `json:"time" doc:"when it was computed; a node reuses it for up to a minute"`
	Causes   []CauseCount `json:"causes" nullable:"false" doc:"only those that occur"`
	Warnings []string     `json:"warnings,omitempty" doc:"checks that could not be made"`
}

// CauseCount is how common a cause is in the fleet.
type CauseCount struct {
	Cause    Cause    `json:"cause"`
	Title    string   `json:"title" doc:"what is counted"`
	Count    int      `json:"count"`
	Sampled  bool     `json:"sampled,omitempty" doc:"the count covers a bounded sample of the last hour"`
	AtLeast  bool     `json:"at_least,omitempty" doc:"the sample is full, so there may be more"`
	Examples []Reason `json:"examples" nullable:"false" doc:"one per device or client"`
}
