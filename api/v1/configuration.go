package v1

// Configuration answers GET /api/v1/cluster/configuration.
type Configuration struct {
	Keys []ConfigurationKey `json:"keys" nullable:"false"`
}

// ConfigurationKey is a key that should be the same in the files of all nodes.
type ConfigurationKey struct {
	Key        string            `json:"key"`
	Replicated bool              `json:"replicated" doc:"the cluster has one value; otherwise each node follows its own file"`
	Value      string            `json:"value" doc:"the value in force or, if the key is not replicated, the most common one"`
	Differs    map[string]string `json:"differs,omitempty" doc:"the other values, by node; for a node that is down, the last known one"`
}
