package v1

// PeerComparison says which devices should behave alike.
type PeerComparison struct {
	Sensors    []string `json:"sensors" doc:"1 to 16 sensors, each compared by itself"`
	Where      string   `json:"where,omitempty" doc:"selects devices by ID, group and attributes; default: all"`
	By         []string `json:"by,omitempty" doc:"attributes, or group, whose values peers share"`
	Step       string   `json:"step,omitempty" doc:"devices are compared on their means over this time, for the last 24 steps; default: 1h"`
	Counter    bool     `json:"counter,omitempty" doc:"compare increases instead of means"`
	MinPercent *float64 `json:"min_percent,omitempty" doc:"smallest difference that is reported; default: 4"`
}

// PeerStatus is the result of a comparison's latest step.
type PeerStatus struct {
	Until     *Time  `json:"until,omitempty" doc:"end of the step; absent before the first"`
	Devices   int    `json:"devices" doc:"selected devices"`
	Groups    int    `json:"groups"`
	Compared  int    `json:"compared" doc:"devices with enough readings and peers, for the sensor that has the fewest"`
	Open      int    `json:"open" doc:"open alerts of devices that differ"`
	Note      string `json:"note,omitempty" doc:"a reason why devices are not compared"`
	LastError string `json:"last_error,omitempty" doc:"present while the comparison fails"`
}

// Peers is a comparison with its status.
type Peers struct {
	Name string `json:"name"`
	PeerComparison
	PeerStatus
}

// PeersList has all comparisons, sorted by name.
type PeersList struct {
	Comparisons []Peers `json:"comparisons" nullable:"false"`
}

// PeerBand shows a device among its peers.
type PeerBand struct {
	Group string         `json:"group" doc:"the values that the peers share"`
	Steps []PeerBandStep `json:"steps" nullable:"false"`
}

// PeerBandStep has the means of one step, or the increases per hour of a counter.
type PeerBandStep struct {
	Time   Time  `json:"time" doc:"middle of the step"`
	Value  Float `json:"value" doc:"of the device; null without readings"`
	Median Float `json:"median" doc:"of up to 21 peers"`
	Low    Float `json:"low" doc:"three robust standard deviations below the median"`
	High   Float `json:"high"`
}

// MinChange is the smallest deviation of a sensor that may raise an anomaly.
type MinChange struct {
	Change float64 `json:"change" doc:"in the unit of the sensor; 0 removes the setting"`
}
