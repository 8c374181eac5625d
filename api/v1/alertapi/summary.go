package alertapi

// AlertSummary is the response to GET /api/v1/alerts/summary. It counts open alerts.
type AlertSummary struct {
	Open         int            `json:"open"`
	Devices      int            `json:"devices" doc:"number of devices with an open alert"`
	Acknowledged int            `json:"acknowledged"`
	Grades       map[string]int `json:"grades" doc:"open alerts by grade"`
	Rules        map[string]int `json:"rules" doc:"open alerts by rule"`
}
