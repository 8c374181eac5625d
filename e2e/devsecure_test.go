package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// laptop runs sluice dev in a directory until stop is called, and has the commands that it prints by their headings.
func laptop(t *testing.T, dir string, args ...string) (commands map[string]string, stop func()) {
	t.Helper()
	port, err := devcluster.FreePorts(6)
	if err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(binary, append([]string{"dev", "--data", dir, "--shards", "3", "--mqtt-port", fmt.Sprint(port), "--http-port", fmt.Sprint(port + 3)}, args...)...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	running := true
	stop = func() {
		if !running {
			return
		}
		running = false
		_ = cmd.Process.Signal(os.Interrupt) // Wait tells
		if err := cmd.Wait(); err != nil {
			text, _ := os.ReadFile(log.Name())
			t.Errorf("sluice dev ends with %v:\n%s", err, text)
		}
		_ = log.Close()
	}
	t.Cleanup(stop)
	commands = map[string]string{}
	testenv.Eventually(t, "sluice dev says how to connect", func() bool {
		text, _ := os.ReadFile(log.Name())
		for _, m := range regexp.MustCompile(`(?m)^(.+)\n  ((?:mosquitto_pub|curl|export|/).*)$`).FindAllStringSubmatch(string(text), -1) {
			heading, _, _ := strings.Cut(strings.Trim(m[1], ":"), ",")
			commands[heading] = m[2]
		}
		return strings.Contains(string(text), "Ctrl-C")
	})
	if text, _ := os.ReadFile(log.Name()); !regexp.MustCompile(`(?m)^console  https?://127\.0\.0\.1:\d+/\n(.*token.*\n)?\nsluice `).Match(text) {
		t.Errorf("the address of the console is not the first:\n%s", text)
	}
	return commands, stop
}

// TestTheSecureClusterOnALaptopPrintsWhatWorks: each line is run as it is printed, in a directory whose name needs
// quotes, which an open cluster has used before. A second start needs no flag to stay secure.
func TestTheSecureClusterOnALaptopPrintsWhatWorks(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "it's (mine) & new")
	paste := func(line string) (string, error) {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", line).CombinedOutput()
		return string(out), err
	}
	check := func(commands map[string]string, rows int) {
		t.Helper()
		for _, c := range []struct{ what, want string }{{"with a certificate", ""}, {"with a token", ""}, {"read", "21.5"}, {"status", "n0"}} {
			if out, err := paste(commands[c.what]); err != nil || !strings.Contains(out, c.want) {
				t.Errorf("%s: %s: %v\n%s", c.what, commands[c.what], err, out)
			}
		}
		if out, _ := paste(strings.ReplaceAll(commands["read"], "/d1/", "/d2/")); strings.Count(out, `"value":21.5`) != rows {
			t.Errorf("want %d readings with the token: %s", rows, out)
		}
		for what, change := range map[string]*strings.Replacer{
			"a certificate for another device": strings.NewReplacer("devices/d1/", "devices/d2/"),
			"a token for another device":       strings.NewReplacer("devices/d2/", "devices/d1/"),
		} {
			name := "with " + strings.TrimSuffix(what, " for another device")
			if out, _ := paste(change.Replace(commands[name]) + " -V 5 -d"); !strings.Contains(out, "uthorized") && !strings.Contains(out, "135") {
				t.Errorf("%s:\n%s", what, out)
			}
		}
	}

	_, stop := laptop(t, dir, "--nodes", "1")
	stop()
	commands, stop := laptop(t, dir, "--nodes", "1", "--secure")
	check(commands, 1)
	if out, err := paste(commands["for other commands"] + "\n" + binary + " device register d3 --token"); err != nil || !strings.Contains(out, "sdt_") {
		t.Errorf("%s: %v\n%s", commands["for other commands"], err, out)
	}
	stop()
	commands, stop = laptop(t, dir)
	check(commands, 2)
	wants(t, "smoke-test", sluice(t, "smoke-test", "--data", dir), "mqtts://", ": ok")
	stop()
	if _, stderr, code := try(t, "dev", "--data", dir, "--simulate", "1"); code != 1 || !strings.Contains(stderr, "--data") {
		t.Errorf("simulated devices in a secure cluster: %d %s", code, stderr)
	}
}
