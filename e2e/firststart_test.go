package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// standIns make a directory per host act as a machine with the package.
var standIns = map[string]string{
	"ssh": `export MACHINE=$PWD/$2; mkdir -p "$MACHINE/etc"
		exec sh -c "$(printf %s "$3" | sed "s|/etc/sluice|$MACHINE/etc|g; s|/var/lib/sluice|$MACHINE/data|g")"`,
	"sudo":  `shift; exec "$@"`,
	"chown": "",
	"systemctl": `[ ! -e "$MACHINE/pid" ] || exit 0
		SLUICE_NODE_DATA=$MACHINE/data SLUICE_WAL_SEGMENT_MIB=4 sluice node --config "$MACHINE/etc/sluice.yaml" >"$MACHINE/log" 2>&1 &
		echo $! >"$MACHINE/pid"`,
}

func TestTheGuideLeadsToAClosedCluster(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("mosquitto_pub"); err != nil {
		testenv.Missing(t, "%v: make test-deps installs it", err)
	}
	guide, err := os.ReadFile("../docs/getting-started/first-start.md")
	dir := t.TempDir()
	for name, script := range standIns {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o755))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stopMachines(t, dir) })
	_, block, _ := strings.Cut(string(guide), "```sh\n")
	block, _, _ = strings.Cut(block, "\n```")
	block = strings.NewReplacer("10.0.", fmt.Sprintf("127.%d.", 192+rand.IntN(60)), "--shards 64", "--shards 3").Replace(block)
	steps := strings.Split(block, "\n")
	if len(steps) > 6 || strings.ContainsAny(block, ";|&") {
		t.Fatalf("the guide has more than six commands:\n%s", block)
	}
	shell := func(script string, succeeds bool, want string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "PATH="+dir+":"+filepath.Dir(binary)+":"+os.Getenv("PATH"))
		if out, err := cmd.CombinedOutput(); (err == nil) != succeeds || !strings.Contains(string(out), want) {
			t.Fatalf("%s\ngot %v, want %q in:\n%s", script, err, want, out)
		}
	}
	shell(block, true, "temperature")
	shell(". cluster/env; sluice cluster security", true, "the cluster is closed")
	shell(". cluster/env; SLUICE_TOKEN= sluice query freezer-1", false, "401")
	shell(strings.Replace(steps[4], `-i freezer-1 -u freezer-1 -P "$TOKEN"`, "", 1), false, "Refused")
	shell(steps[1], true, "already exists")
	shell("echo '# edited' >>cluster/n1/sluice.yaml\n"+steps[1], true, "sluice.yaml differs from your copy")
	shell("mv cluster first\n"+block, false, "belongs to another node")
}

func stopMachines(t *testing.T, dir string) {
	files, _ := filepath.Glob(dir + "/*/pid")
	for _, file := range files {
		text, _ := os.ReadFile(file)
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			t.Error(err)
			continue
		}
		syscall.Kill(pid, syscall.SIGKILL)
		for range 100 { // the node is no child, so wait until it has stopped writing
			if os.RemoveAll(filepath.Dir(file)) == nil {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
}
