package fill

// Level says what the fill of the disk calls for.
type Level string

// The levels.
const (
	OK     Level = "ok"
	Alarm  Level = "alarm"  // somebody should look: bring the store back, or make room
	Refuse Level = "refuse" // what is new is refused, so that what is acknowledged keeps its room
)

// State is what follows from the samples.
type State struct {
	Level    Level   `json:"level" enum:"ok,alarm,refuse"`
	Used     int64   `json:"log_bytes" doc:"disk space used by the log"`
	Budget   int64   `json:"budget_bytes" doc:"disk space the log may use: wal.max_mib, or the space available on the file system"`
	Waiting  int64   `json:"backlog_bytes" doc:"size of the log entries not yet flushed to the store"`
	Messages uint64  `json:"backlog_messages" doc:"unflushed messages in the shards that the node leads"`
	Rate     float64 `json:"growth_bytes_per_second" doc:"growth rate of the backlog"`
	// HoursLeft is until intake is refused; negative: the backlog does not grow.
	HoursLeft float64 `json:"hours_left" doc:"hours until telemetry is rejected at the current rate; negative if the backlog is not growing"`
}

// Share is the part of the budget in use, 0..1.
func (s *State) Share() float64 {
	if s.Budget <= 0 {
		return 0
	}
	return float64(s.Used) / float64(s.Budget)
}
