package v1

// Mapping is a file of rules.
type Mapping struct {
	Name   string   `json:"name"`
	Topics []string `json:"topics" doc:"topics of the mapping's rules, in order"`
	Rules  string   `json:"-"` // the text
}
