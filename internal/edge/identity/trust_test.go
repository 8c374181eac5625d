package identity

import (
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/authority"
)

func TestRotationReplacesOnlyTheClustersCA(t *testing.T) {
	var old, next, own string
	for _, ca := range []*string{&old, &next, &own} {
		a, err := authority.New(time.Now())
		if err != nil {
			t.Fatal(err)
		}
		*ca = string(a.NodesCA())
	}
	for _, tc := range []struct{ name, before, after string }{{"pinned", old, next}, {"bundle", old + own, own + next}, {"private", own, own}, {"system", "", ""}} {
		id := Identity{CA: tc.before}
		for _, bundle := range []string{old + next, "invalid", next + old, next} {
			id.follow([]byte(bundle))
		}
		if id.CA != tc.after || id.rotating() {
			t.Errorf("%s: got %+v, want the CA %s", tc.name, id, tc.after)
		}
	}
}
