package plan

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestEveryHabitOfAFleetFileHasACost(t *testing.T) {
	file := filepath.Join(t.TempDir(), "fleet.yaml")
	previous := 0.0
	for _, step := range []struct{ group, rest string }{
		{"kind: gateway", ""},
		{"kind: connected", ""},
		{"kind: sleeping", ""},
		{"kind: sleeping, habits: [commands]", ""},
		{"kind: sleeping, habits: [commands]", "tls: true"},
		{"kind: sleeping, habits: [commands]", "tls: true, login: certificate"},
		{"kind: sleeping, habits: [commands]", "tls: true, login: certificate, subscribers: 2"},
	} {
		text := fmt.Sprintf("{devices: 100000, groups: [{interval: 100s, %s}], %s}", step.group, step.rest)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		p := mustPlan(t, "--fleet "+file)
		cores := p.Node.CoresUsed.Sum()
		if cores <= previous || p.Messages != 1000 {
			t.Errorf("%s: %v messages/s on %.3f cores, want 1000 on more than %.3f", text, p.Messages, cores, previous)
		}
		previous = cores
	}
}
