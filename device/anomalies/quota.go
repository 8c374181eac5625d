package anomalies

// Room is the result of checking a new alert against the limits of its shard.
type Room byte

// The results.
const (
	HasRoom    Room = iota
	DeviceFull      // the device has too many alerts with this cause that are not stored yet
	ShardFull       // the shard has no room at this severity
)

// RoomFor reports whether OpenRuleAlert would accept an alert of a rule.
func (s *State) RoomFor(_, _ string, _ float64) Room {
	if s.RuleAlertsFull() {
		return ShardFull
	}
	return HasRoom
}
