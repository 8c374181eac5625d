package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/internal/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const (
	quotingRule = `{kind: rule, name: plug, spec: {condition: 'POWER != "ON"', for: 90s, devices: 'id = "plug"', on_open: {command: reset, payload: {note: "it's off"}}}}`
	literalRule = `{kind: rule, name: disk, spec: {condition: disk > %d, on_open: {command: clean, payload: {path: "${env:AGENT_LOGS}"}}}}`
)

// TestUpgradeFrom10KeepsItsMeanings follows the upgrade notes, and then restores the backup of 1.0.
func TestUpgradeFrom10KeepsItsMeanings(t *testing.T) {
	testenv.Extended(t)
	t.Parallel()
	var dir string
	old := releaseBinary(t, "6e5ed1a05d87")
	n := testcluster.Start(t, withShards(1), func(o *devcluster.Options) {
		o.Binary = old
		o.Nodes = 1
		dir = o.Dir
	}).Nodes()[0]
	o := operatorAt{t, n, nil}
	o.run(0, "", "anomalies rule set full level>90 --on-open-command close-valve")
	o.run(0, quotingRule+"\n---\n"+fmt.Sprintf(literalRule, 90), "apply -f -")
	o.run(0, "", "mapping set --ready tasmota")
	o.run(0, "dry_run: true", "policy set trial -")
	o.run(0, "", "device register oven --token")
	o.run(0, "", "device logins required")
	expectMeaningsOf10(o, "before")

	roll := "cluster upgrade nodes --allow-downtime --local " + dir
	o.run(1, "", roll, "STOP policy trial", "KEPT rule full", "REVIEW rule plug", "no node was restarted")
	o.run(0, "", roll+" --dry-run --skip-check")
	o.run(0, "", roll+" --dry-run --all --binary "+old)
	runUpgradeFix(o, "trial")
	backups := newRepository(t)
	backups.run(t, n, "create")
	o.run(0, "", roll)
	o.run(0, fmt.Sprintf(literalRule, 91), "apply -f -", "1 changed")
	expectMeaningsOf10(o, "unfinished")

	o.run(0, "", "cluster upgrade")
	expectMeaningsOf10(o, "finished")
	runUpgradeFix(o, "tasmota")
	runUpgradeFix(o, "plug")
	o.run(0, "", "cluster upgrade check", "0 to fix first, 0 to review")
	o.run(0, quotingRule, "apply -f - --prune-kinds compatibility --check")
	const dropAll = "{kind: compatibility, spec: {ignore_null: false}}"
	o.run(1, dropAll, "apply -f -", "cease to act: disk, full, plug")
	o.run(0, dropAll, "apply -f - --confirm")
	o.run(0, "", "query before --sensor kwh --step all", "phase")
	attempt := 0
	testenv.Eventually(t, "the shard drops the meanings", func() bool {
		attempt++
		post(t, n, fmt.Sprintf(`{"device_id":"tank-%d","sensors":{"level{probe=a}":95}}`, attempt))
		return strings.Contains(o.run(0, "", "rule list --json"), "withheld")
	})

	restored := standby(t, func(o *devcluster.Options) { o.Nodes = 1 }).Nodes()[0]
	backups.run(t, restored, "restore", "--replicas", "1", "--hold")
	o = operatorAt{t, restored, nil}
	o.run(0, "", "command list before", "TIMED_OUT")
	o.run(0, "", "cluster resume --confirm", "resumed")
	expectMeaningsOf10(o, "restored")
}

// runUpgradeFix runs the first command that the check offers for a setting.
func runUpgradeFix(o operatorAt, name string) {
	o.t.Helper()
	var report struct {
		Findings []struct {
			Names []string
			Fix   string
		}
	}
	stdout, stderr, _ := try(o.t, "cluster", "upgrade", "check", "--json", "--api", o.node.URL())
	if err := json.Unmarshal([]byte(stdout), &report); err != nil {
		o.t.Fatalf("%v: %s", err, stderr)
	}
	for _, f := range report.Findings {
		if len(f.Names) != 1 || f.Names[0] != name {
			continue
		}
		cmd := exec.CommandContext(o.t.Context(), "sh", "-c", `sluice() { "$BINARY" "$@"; }; `+f.Fix)
		cmd.Env = append(os.Environ(), "BINARY="+binary, "SLUICE_API="+o.node.URL())
		if out, err := cmd.CombinedOutput(); err != nil {
			o.t.Fatalf("%s: %v\n%s", f.Fix, err, out)
		}
		return
	}
	o.t.Fatalf("the check does not name %s:\n%s", name, stdout)
}

// expectMeaningsOf10 sends the messages of a new device.
func expectMeaningsOf10(o operatorAt, device string) {
	o.t.Helper()
	const message = `{"device_id":%q,"timestamp":%d,"sensors":{%s}}`
	from := time.Now().Add(-2 * time.Hour).Unix()
	post(o.t, o.node, fmt.Sprintf(message, device, from, `"running":1,"kwh":100,"kwh{phase=1}":100`))
	post(o.t, o.node, fmt.Sprintf(message, device, from+60, `"running":null,"kwh":112,"kwh{phase=1}":112`))
	post(o.t, o.node, fmt.Sprintf(message, device, time.Now().Unix(), `"level{probe=a}":95`))
	eventuallyPrints(o.t, o.node, "command list "+device, "close-valve")
	query := fmt.Sprintf("query %s --from %d --to %d --step all --format csv", device, from, from+3600)
	o.run(0, "", query+" --sensor running --agg duration:1", ",3600")
	for _, command := range []string{query + " --sensor kwh", "export " + device + " --sensor kwh --format csv"} {
		if out := o.run(0, "", command, "112"); strings.Contains(out, "phase") {
			o.t.Errorf("%s has tagged series:\n%s", command, out)
		}
	}
}
