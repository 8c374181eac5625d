package v1

// Aggregates are the figures that a bucket may be asked for, in the order in
// which they are written when agg is left out.
func Aggregates() []string { return []string{"avg", "min", "max", "last", "count"} }

// Bucket is what there is to say about the readings of one sensor from Time on,
// for the length of the step. Figures that were not asked for are absent.
type Bucket struct {
	Time   Time    `json:"time" doc:"start of the bucket: a multiple of the step since 1970-01-01 UTC, or the start of the day, week or month"`
	Sensor string  `json:"sensor" example:"temperature"`
	Avg    *Float  `json:"avg,omitempty"`
	Min    *Float  `json:"min,omitempty"`
	Max    *Float  `json:"max,omitempty"`
	Last   *Float  `json:"last,omitempty" doc:"value of the latest reading by device time"`
	Count  *uint64 `json:"count,omitempty"`
}

// BucketList answers GET /api/v1/devices/{id}/readings with a step. Buckets
// without readings are absent.
type BucketList struct {
	Buckets []Bucket `json:"buckets" nullable:"false"`
	Next    string   `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}

// Figure is one aggregate by its name; not ok when it was not asked for.
func (b *Bucket) Figure(agg string) (value float64, ok bool) {
	if agg == "count" && b.Count != nil {
		return float64(*b.Count), true
	}
	f := map[string]*Float{"avg": b.Avg, "min": b.Min, "max": b.Max, "last": b.Last}[agg]
	if f == nil {
		return 0, false
	}
	return float64(*f), true
}
