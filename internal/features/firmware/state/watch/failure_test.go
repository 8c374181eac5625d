package watch

import (
	"testing"

	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
)

func TestFailureHasOnlyTheDetailsThatTheDeviceSent(t *testing.T) {
	e := jobstate.Execution{Status: jobstate.Failed}
	if got := failure(&e); got != "FAILED" {
		t.Errorf("without details: got %q", got)
	}
	e.Details = []byte(`{"step":"verify"}`)
	if got := failure(&e); got != `FAILED {"step":"verify"}` {
		t.Errorf("with details: got %q", got)
	}
}
