package v1

// Deletion is a device that was deleted with its data.
type Deletion struct {
	Device  string   `json:"device_id"`
	Deleted Time     `json:"deleted"`
	Left    []string `json:"left" nullable:"false" doc:"locations that still hold the device's rows, with the reason if known; the API no longer returns these rows"`
	Copies  []string `json:"copies,omitempty" doc:"other locations that may still hold its data, such as logs, snapshots and the archive; the deletion is complete when both lists are empty"`
}

// DeletionList answers GET /api/v1/deletions.
type DeletionList struct {
	Deletions []Deletion `json:"deletions" nullable:"false"`
	Next      string     `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}
