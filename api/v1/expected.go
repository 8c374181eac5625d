package v1

// Rows have a reading's score, but not what was expected of it: that would triple their size. A detector is a function of the
// readings of its series, so it is run again.
const (
	// ExpectedLimitMax bounds the readings of one answer, and those before its period.
	ExpectedLimitMax = 10_000
)

// ExpectedReading is a reading with what the detector thought of it.
type ExpectedReading struct {
	Time     Time    `json:"time"`
	Value    Float   `json:"value" example:"21.52"`
	Score    float32 `json:"score" doc:"stored anomaly score"`
	Expected Float   `json:"expected" doc:"forecast made before the reading; null for a sensor's first 16 readings, for future timestamps, and after a gap during the warm-up"`
	Low      Float   `json:"low" doc:"lower bound of the expected band; a single reading outside the band is enough to raise an anomaly"`
	High     Float   `json:"high"`
	Warmup   bool    `json:"warmup,omitempty" doc:"the detector was warming up and raised no anomalies"`
	Invalid  bool    `json:"invalid,omitempty" doc:"the declaration of the sensor excludes the value"`
}

// ExpectedList answers GET /api/v1/devices/{id}/expected.
type ExpectedList struct {
	Readings []ExpectedReading `json:"readings" nullable:"false"`
	Learned  int               `json:"learned" doc:"number of readings the detector has processed by the end of this response"`
	Whole    bool              `json:"whole_history" doc:"the detector processed the full stored history. If false, its band may differ from that of the live detector"`
	More     bool              `json:"more" doc:"more readings may already be available in this period"`
	Next     string            `json:"next" doc:"cursor for subsequent readings, including future ones"`

	Omitted int `json:"omitted,omitempty" doc:"number of readings that the step has left out of this response"`
}
