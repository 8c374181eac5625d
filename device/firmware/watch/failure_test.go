package watch

import (
	"testing"

	executions "github.com/sluice-iot/sluice/device/jobs"
)

func TestFailureHasOnlyTheDetailsThatTheDeviceSent(t *testing.T) {
	e := executions.Execution{Status: executions.Failed}
	if got := failure(&e); got != "FAILED" {
		t.Errorf("without details: got %q", got)
	}
	e.Details = []byte(`{"step":"verify"}`)
	if got := failure(&e); got != `FAILED {"step":"verify"}` {
		t.Errorf("with details: got %q", got)
	}
}
