package main

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testnode"
)

// serveStates points commands at a device with states and bad values.
func serveStates(t *testing.T) {
	cluster := testnode.Start(t, testnode.Options{})
	cluster.InsertSeries("d", "hvac", 1e6, false, "heat", false, "cool")
	cluster.InsertSeries("d", "status", 1e6, "RUN", "RUN", "=\x1b[2J", "RUN")
	cluster.InsertSeries("d", "flow", 1e6, 2.5, testnode.Bad(-999))
	t.Setenv("SLUICE_API", cluster.URL)
}

// wantOutput runs a command and checks both streams. A text that begins with ! must be absent.
func wantOutput(t *testing.T, args string, wantCode int, texts ...string) {
	t.Helper()
	stdout, stderr, code := sluice(t, "", strings.Fields(args)...)
	for _, text := range texts {
		if bare, not := strings.CutPrefix(text, "!"); strings.Contains(stdout+stderr, bare) == not || code != wantCode {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s%s", args, code, wantCode, text, stdout, stderr)
		}
	}
}

func TestCommandsShowStatesAndBadValues(t *testing.T) {
	serveStates(t)
	wantOutput(t, "query d", 0, "heat", "!-999", "!NaN", "!\x1b")
	wantOutput(t, "query d --format csv", 0, "score,quality\n", "!heat")
	wantOutput(t, "query d --format csv --include text,bad", 0, "hvac,,0,32,heat,\n", "flow,-999,0,16,,bad\n", ",'=")
	wantOutput(t, "query d --sensor status --json", 0, `{"readings":[]}`, "use --include text")
	wantOutput(t, "query d --sensor status --step 1m", 0, "instead of --step", "sluice device timeline")
	wantOutput(t, "query d --sensor flow --from @2", 0, "use --include bad")
	wantOutput(t, "query d --sensor flw", 0, "flow, hvac, status")
	wantOutput(t, "query d --include text --step 1m", 1, "cannot be combined")
	wantOutput(t, "device latest", 0, "cool", "2.5")
	wantOutput(t, "device latest d --json", 0, "!cool", "use --include text")
	wantOutput(t, "device latest d --json --include text", 0, `"text":"cool"`)
	wantOutput(t, "device show d", 0, "cool")
	wantOutput(t, "device timeline d --sensor status", 0, "2s  RUN", "ongoing  RUN", "!\x1b")
	wantOutput(t, "device timeline d --sensor state", 1, "flow, hvac, status")
}

func TestDeleteReadingsCountsUntilConfirmed(t *testing.T) {
	serveStates(t)
	const command = "device delete-readings d --from @2 --to @4 --sensor "
	wantOutput(t, command+"hvac", 0, "2 readings", "add --confirm")
	wantOutput(t, command+"hvca --confirm", 1, "flow, hvac, status")
	wantOutput(t, command+"flow --sensor hvac --confirm", 1, "exactly one")
	wantOutput(t, command+"hvac --confirm", 0, "deleted 2 readings")
	wantOutput(t, command+"hvac --confirm", 0, "no readings match", "00:00:01", "00:00:04")
	wantOutput(t, "device delete-readings d --sensor hvac --from @4 --to @4", 1, "exclusive")
}
