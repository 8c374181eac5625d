package anomaly

// This file belongs to the earlier detector, which only levels below feature.Minimum run. See EARLIER.md.

// PutBack makes t the time of the newest reading if that is later. The series goes on from there;
// otherwise every reading until that time would pass for a late one, from which nothing is learned.
func (s *State) PutBack(t int64) { s.last = min(s.last, t) }

// PutBack does the same for what is known of all sensors together.
func (s *DeviceState) PutBack(t int64) { s.last = min(s.last, t) }
