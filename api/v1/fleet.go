package v1

// StateCounts are numbers of devices by the state of their lives.
type StateCounts struct {
	Made      int `json:"made"`
	Active    int `json:"active"`
	Suspended int `json:"suspended"`
	Retired   int `json:"retired"`
}

// Group is one that has members.
type Group struct {
	Name string `json:"name" example:"lamps"`
	StateCounts
}

// GroupList answers GET /api/v1/groups.
type GroupList struct {
	All    StateCounts `json:"all" doc:"all devices, including ungrouped ones"`
	Groups []Group     `json:"groups" nullable:"false"`
}

// MembersRequest is the body of POST /api/v1/groups/{name}/add and .../remove.
type MembersRequest struct {
	Devices []string `json:"devices" nullable:"false" doc:"1 to 1,000 ids"`
}

// StateRequest is the body of PUT /api/v1/devices/{id}/state.
type StateRequest struct {
	State  string `json:"state" example:"retired" doc:"active, suspended or retired"`
	Reason string `json:"reason,omitempty" example:"replaced by pump-8" doc:"single line of at most 256 bytes, shown with the state"`
}

// StatesRequest is the body of POST /api/v1/device-states.
type StatesRequest struct {
	StateRequest
	Devices []string `json:"devices" nullable:"false" doc:"1 to 1,000 ids"`
}

// FleetChange says what has become of the devices of a request.
type FleetChange struct {
	Changed   int      `json:"changed"`
	Unchanged int      `json:"unchanged" doc:"devices that needed no change"`
	Made      []string `json:"made,omitempty" doc:"changed devices that were newly created"`
	Unknown   []string `json:"unknown,omitempty" doc:"unknown devices, which were skipped"`
}
