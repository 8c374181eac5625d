package telemetry

// RangeDeletion records that the readings of one sensor in a time range were deleted, including marked ones. Times are in
// microseconds.
type RangeDeletion struct {
	Device   string `json:"device_id"`
	Sensor   string `json:"sensor"`
	From     int64  `json:"from"`     // inclusive; math.MinInt64 is open
	To       int64  `json:"to"`       // exclusive; math.MaxInt64 is open
	Index    uint64 `json:"index"`    // of the deleting entry in the shard's log
	At       int64  `json:"at"`       // by the shard's clock
	Received int64  `json:"received"` // rows that were received later are corrections, and stay
	// Attribute is set if the deletion includes the attribute of the sensor's name, which has copies of its texts.
	Attribute bool `json:"attribute,omitempty"`
}

// Covers reports whether a row of the device is deleted. name is its stored name, see Key.
func (d *RangeDeletion) Covers(name string, time, received int64) bool {
	return time >= d.From && time < d.To && received <= d.Received && SensorOf(name) == d.Sensor
}

// RangeDeletions are deletions of one device.
type RangeDeletions []RangeDeletion

// Covers reports whether any of the deletions covers a row.
func (list RangeDeletions) Covers(name string, time, received int64) bool {
	for i := range list {
		if list[i].Covers(name, time, received) {
			return true
		}
	}
	return false
}

// Ref returns a pointer to the list, or nil if it is empty. Queries hold a pointer so that they remain comparable.
func (list RangeDeletions) Ref() *RangeDeletions {
	if len(list) == 0 {
		return nil
	}
	return &list
}

// List reverses Ref.
func (list *RangeDeletions) List() RangeDeletions {
	if list == nil {
		return nil
	}
	return *list
}
