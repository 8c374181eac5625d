package quarantine

import (
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestInvalidCountsOnlyMessagesThatNeedACorrection(t *testing.T) {
	q := State{items: []Message{
		{ID: 1, Reason: "a note"},
		{ID: 2, Topic: "t", Reason: "no policy allows this publish"},
		{ID: 3, Topic: "t", Reason: telemetry.ReasonNoMemory},
		{ID: 4, Topic: "t", Reason: telemetry.ReasonAfterDeletion},
		{ID: 5, Topic: "t", Reason: "invalid JSON"},
		{ID: 6, Payload: []byte(`{"temperature":21}`), Reason: "no sensors"},
	}}
	if count, first := q.Invalid(); count != 2 || first.ID != 5 {
		t.Errorf("got %d invalid messages from ID %d, want 2 from 5", count, first.ID)
	}
}
