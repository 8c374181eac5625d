package kinds

import (
	"slices"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestOnlyAgentsOfRelease1RepeatRenamedActions(t *testing.T) {
	sites := []v1.Site{{ID: "a", Version: "1.0.0"}, {ID: "b", Version: "v1.0.2"}, {ID: "c", Version: "1.1.0"}, {ID: "new"}}
	if got := agentsOfRelease1(sites); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("the earlier agents are %q", got)
	}
}
