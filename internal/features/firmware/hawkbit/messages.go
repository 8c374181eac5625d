package hawkbit

// The bodies, with the names that the protocol has.

// Link is where something is.
type Link struct {
	Href string `json:"href"`
}

// Base answers a poll.
type Base struct {
	Config struct {
		Polling struct {
			Sleep string `json:"sleep" example:"00:05:00"`
		} `json:"polling"`
	} `json:"config"`
	Links map[string]Link `json:"_links,omitempty" doc:"deploymentBase or cancelAction, and configData"`
}

// DeploymentBase says what to install.
type DeploymentBase struct {
	ID         string `json:"id"`
	Deployment struct {
		Download string  `json:"download"`
		Update   string  `json:"update"`
		Chunks   []Chunk `json:"chunks"`
	} `json:"deployment"`
}

// Chunk is a module of software.
type Chunk struct {
	Part      string          `json:"part"`
	Version   string          `json:"version"`
	Name      string          `json:"name"`
	Artifacts []ChunkArtifact `json:"artifacts"`
}

// ChunkArtifact is a file of one.
type ChunkArtifact struct {
	Filename string            `json:"filename"`
	Hashes   map[string]string `json:"hashes"`
	Size     int64             `json:"size"`
	Links    map[string]Link   `json:"_links"`
}

// CancelAction says what is withdrawn.
type CancelAction struct {
	ID     string `json:"id"`
	Action struct {
		StopID string `json:"stopId"`
	} `json:"cancelAction"`
}

// Feedback is what a client says of an action.
type Feedback struct {
	Status struct {
		Execution string   `json:"execution"`
		Details   []string `json:"details"`
		Result    struct {
			Finished string `json:"finished"`
			Progress *struct {
				Count int `json:"cnt"`
				Of    int `json:"of"`
			} `json:"progress"`
		} `json:"result"`
	} `json:"status"`
}

// ConfigData has the attributes of a device.
type ConfigData struct {
	Mode string            `json:"mode"`
	Data map[string]string `json:"data"`
}
