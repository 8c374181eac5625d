package v1

// Policy is one document.
type Policy struct {
	Name   string `json:"name"`
	Rules  int    `json:"rules"`
	DryRun bool   `json:"dry_run" doc:"the policy is not enforced; actions it would deny are recorded"`
	Text   string `json:"-"`
}

// PolicyList answers GET /api/v1/policies.
type PolicyList struct {
	Policies []Policy `json:"policies"`
}

// Refusal is what a client was not allowed to do, or would not be.
type Refusal struct {
	Client   string `json:"client_id"`
	Identity string `json:"identity,omitempty"`
	Action   string `json:"action" enum:"connect,publish,retain,subscribe,receive"`
	Topic    string `json:"topic,omitempty" doc:"topic or topic filter"`
	DryRun   bool   `json:"dry_run" doc:"the action was allowed, but will be denied once dry-run policies are enforced"`
	Rule     string `json:"rule,omitempty" doc:"rule that denies the action" example:"site, line 12"`
	Missing  string `json:"missing,omitempty" doc:"rule that would allow the action"`
	Count    uint64 `json:"count"`
	Last     Time   `json:"last"`
}

// RefusalList answers GET /api/v1/refusals.
type RefusalList struct {
	Refusals []Refusal `json:"refusals"`
}
