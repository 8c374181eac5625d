package rbac

// Explanation says what is decided, and why.
type Explanation struct {
	Allowed bool     `json:"allowed"`
	Reason  string   `json:"reason" example:"site, line 2 allows publish on tele/${device}/#"`
	DryRun  string   `json:"dry_run,omitempty" doc:"decision and reason if dry-run policies were enforced, when different"`
	Missing string   `json:"missing,omitempty" doc:"rule that would allow the action" example:"{allow: publish, topics: \"tele/${device}/STATE\"}"`
	Near    []string `json:"near,omitempty" doc:"related rules and why they do not apply"`
}
