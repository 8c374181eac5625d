package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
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

// standIns make a directory per address act as a machine with the package. The SSH server runs "machine" for every command.
var standIns = map[string]string{
	"machine": `dir=$(dirname "$0")
		export MACHINE=$dir/$(echo "$SSH_CONNECTION" | cut -d ' ' -f 3) PATH=$(cat "$dir/path")
		mkdir -p "$MACHINE/etc"
		exec sh -c "$(printf %s "$SSH_ORIGINAL_COMMAND" | sed "s|/etc/sluice|$MACHINE/etc|g; s|/var/lib/sluice|$MACHINE/data|g")"`,
	"ssh":        `exec /usr/bin/ssh -F "$(dirname "$0")/ssh_config" "$@"`,
	"sudo":       `shift; exec "$@"`,
	"chown":      "",
	"journalctl": `tail -n 10 "$MACHINE/log"`,
	"systemctl": `active() { grep -qs '^State:.[^Z]' "/proc/$(cat "$MACHINE/pid" 2>/dev/null || echo none)/status"; }
		case $1 in
		is-active) active ;;
		stop) while active; do kill -9 "$(cat "$MACHINE/pid")"; sleep 0.1; done ;;
		start)
			SLUICE_NODE_DATA=$MACHINE/data SLUICE_WAL_SEGMENT_MIB=4 setsid sluice node --config "$MACHINE/etc/sluice.yaml" </dev/null >"$MACHINE/log" 2>&1 &
			echo $! >"$MACHINE/pid" ;;
		esac`,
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
	network := fmt.Sprintf("127.%d.", 192+rand.IntN(60))
	path := dir + ":" + filepath.Dir(binary) + ":" + os.Getenv("PATH")
	startSSHServer(t, dir, path, network+"0.1", network+"1.1", network+"2.1")
	block = strings.NewReplacer("10.0.", network, "--shards 64", "--shards 3").Replace(block)
	steps := strings.Split(block, "\n")
	if len(steps) > 6 || strings.ContainsAny(block, ";|&") {
		t.Fatalf("the guide has more than six commands:\n%s", block)
	}
	shell := func(script string, succeeds bool, want string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "PATH="+path)
		if out, err := cmd.CombinedOutput(); (err == nil) != succeeds || !strings.Contains(string(out), want) {
			t.Fatalf("%s\ngot %v, want %q in:\n%s", script, err, want, out)
		}
	}
	install := steps[1]
	for _, address := range []string{network + "0.1:8080", network + "2.1:8883"} {
		taken, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer taken.Close()
	}
	shell(steps[0]+"\n"+install, false, "0.1:8080: bind: address already in use")
	// The MQTT port is opened only once the cluster exists.
	shell("sed -i s/:8080/:8081/ cluster/n0/sluice.yaml\n"+install, false, "2.1:8883: bind: address already in use")
	shell("sed -i s/:8883/:8884/ cluster/n2/sluice.yaml\n"+strings.Join(steps[1:], "\n"), true, "temperature")
	shell("MACHINE="+network+"0.1 systemctl stop\n"+install, true, "already exists")
	shell(". cluster/env; sluice cluster security", true, "the cluster is closed")
	shell(". cluster/env; SLUICE_TOKEN= sluice query freezer-1", false, "401")
	shell(strings.Replace(steps[4], `-i freezer-1 -u freezer-1 -P "$TOKEN"`, "", 1), false, "Refused")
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
