package awsiot

import (
	"testing"
)

func TestRequestsArePartitionedByDevice(t *testing.T) {
	s := New()
	for _, topics := range []string{"$aws/things/{thing}/jobs/{job}/update", "$aws/commands/things/{device}/executions/{id}/response", "$aws/certificates/create/json"} {
		s.Handle(topics, nil)
	}
	for topic, want := range map[string]string{
		"$aws/things/a/jobs/j/update":                  "a",
		"$aws/things/b/defender/metrics/json":          "b",
		"$aws/commands/things/a/executions/1/response": "a",
		"$aws/certificates/create/json":                "",
	} {
		if got := s.Partition(topic); got != want {
			t.Errorf("%s: %q, want %q", topic, got, want)
		}
	}
}
