package v1

// The states of an upgrade.
const (
	UpgradeRolling = "rolling" // the nodes run different releases
	UpgradePending = "pending" // all that answer run the new one, and it is not finished
)

// Upgrade is one that is not finished.
type Upgrade struct {
	State        string   `json:"state" enum:"rolling,pending" doc:"rolling: nodes run different releases; pending: all reachable nodes run the new release and can still be downgraded"`
	FeatureLevel uint32   `json:"feature_level" doc:"feature level of the newest node, which the cluster adopts when the upgrade is finished"`
	Waiting      []string `json:"waiting,omitempty" doc:"features unavailable until the upgrade is finished"`
}

// Upgraded answers POST /api/v1/cluster/upgrade.
type Upgraded struct {
	FeatureLevel uint32   `json:"feature_level" doc:"new feature level of the cluster"`
	Raised       bool     `json:"raised" doc:"false if the cluster was already at this level"`
	Gained       []string `json:"gained,omitempty" doc:"newly available features"`
}
