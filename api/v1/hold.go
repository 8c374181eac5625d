package v1

// Hold answers GET /api/v1/cluster/hold.
type Hold struct {
	Active bool           `json:"active" doc:"state from before a restore, recovery or rollback is withheld from devices"`
	Cause  string         `json:"cause,omitempty" enum:"restore,recovery,rollback"`
	Since  Time           `json:"since,omitempty" doc:"older state is withheld"`
	Totals map[string]int `json:"totals" doc:"by kind: jobs, rules, queued messages, retained messages, shadows, sources, sinks, receivers and buckets"`
	Items  []HeldItem     `json:"items" nullable:"false" doc:"all jobs and rules, and up to 1,000 of each other kind"`
}

// HeldItem is something that would act on devices or other systems.
type HeldItem struct {
	Kind   string `json:"kind" enum:"job,rule,message,retained,shadow,source,sink,receiver,bucket"`
	Name   string `json:"name" doc:"of the job, rule, shadow, connector or receiver, the use of a bucket, or a topic"`
	Device string `json:"device_id,omitempty"`
	Count  int    `json:"count" doc:"devices that wait for a job or for a rule's action, or messages"`
}

// ResumeRequest is the body of POST /api/v1/cluster/resume.
type ResumeRequest struct {
	Since   Time `json:"since" doc:"of the hold that was reviewed; a later hold is not resumed"`
	Discard bool `json:"discard,omitempty" doc:"drop the queued messages and the waiting actions of rules instead of delivering them"`
}
