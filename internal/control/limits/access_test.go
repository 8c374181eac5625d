package limits

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func roles(text string) Access { return Access{"jwt": {"jwt.roles": text}} }

func TestAccessChangesOnlyWhenTheRunningMembersAgree(t *testing.T) {
	var d document
	for i, step := range []struct {
		running          string // of a, b and c
		node             telemetry.NodeID
		configured, want string
	}{
		{"ab", "a", "viewer", ""},
		{"ab", "b", "viewer", ""}, // the first value needs all members
		{"abc", "c", "viewer", "viewer"},
		{"abc", "c", "admin", "viewer"},
		{"c", "c", "admin", "viewer"},
		{"abc", "b", "admin", "viewer"},
		{"bc", "b", "admin", "admin"}, // a has stopped
		{"abc", "a", "viewer", "admin"},
	} {
		var members []Member
		for _, id := range []string{"a", "b", "c"} {
			members = append(members, Member{ID: telemetry.NodeID(id), Alive: strings.Contains(step.running, id)})
		}
		d.declareAccess(step.node, roles(step.configured), members)
		if got := d.Access["jwt"]["jwt.roles"]; got != step.want {
			t.Fatalf("step %d, %+v: %q is in force", i, step, got)
		}
	}
}

func TestANodeStartsWithTheAccessThatItLastKnew(t *testing.T) {
	path := filepath.Join(t.TempDir(), AccessFile)
	first, err := OpenAccess(path, roles("viewer"))
	if err == nil {
		err = first.use(roles("viewer"))
	}
	if err != nil {
		t.Fatal(err)
	}
	second, err := OpenAccess(path, roles("admin"))
	if err != nil {
		t.Fatal(err)
	}
	if got := second.Section("jwt")["jwt.roles"]; got != "viewer" {
		t.Errorf("%q is in force after a restart with another file", got)
	}
}
