package health

import (
	"slices"
	"testing"
)

func TestWhatIsOpenIsToldOnceForAllNodes(t *testing.T) {
	c := seen(clusterOf("abc"))
	c.Nodes[0].Open, c.Nodes[2].Open = []string{"the door is open: close it"}, []string{"the door is open: close it"}
	if f := Examine(c); !slices.Contains(f.Notices, "the door is open: close it (n0, n2)") || len(f.Alarms) > 0 {
		t.Errorf("%+v", f)
	}
}
