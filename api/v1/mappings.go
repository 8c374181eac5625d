package v1

// Mapping is a file of rules.
type Mapping struct {
	Name   string   `json:"name"`
	Topics []string `json:"topics" doc:"topics of the mapping's rules, in order"`
	Rules  string   `json:"-"` // the text
}

// MappingTestRequest is the body of POST /api/v1/mappings/test.
type MappingTestRequest struct {
	Name  string `json:"name" doc:"mapping that the rules would create or replace"`
	Rules string `json:"rules" doc:"YAML; empty tests the deletion of the mapping"`
}

// MappingTest is the result of reading recent messages with rules that are not saved.
type MappingTest struct {
	Outcomes map[string]int  `json:"outcomes" doc:"number of sampled messages on the topics of the old and new rules, by outcome"`
	Changed  int             `json:"changed" doc:"number of them whose result differs from the present one"`
	Messages []TestedMessage `json:"messages" nullable:"false" doc:"up to 20, one per topic; failures and changes come first"`
	Warnings []string        `json:"warnings,omitempty" doc:"samples that could not be read"`
}

// TestedMessage is a recent message with the result of a mapping.
type TestedMessage struct {
	Topic    string `json:"topic"`
	Received Time   `json:"received"`
	Payload  []byte `json:"payload,omitempty" doc:"the first KiB; only for administrators"`
	Outcome  string `json:"outcome" enum:"stored,quarantined,ignored,unread"`
	Result   string `json:"result" doc:"as sluice mapping test prints it"`
	Before   string `json:"before,omitempty" doc:"the result of the present rules, if it differs"`
}
