package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// board is a device with SWUpdate, whose system is one file that has its version.
type board struct {
	*updating
	dir, token string
}

func (b *board) path(name string) string { return filepath.Join(b.dir, name) }

func (b *board) write(t *testing.T, name, text string) {
	if err := os.WriteFile(b.path(name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (b *board) system() string {
	text, _ := os.ReadFile(b.path("system"))
	return string(text)
}

// release uploads an image that is signed twice: for SWUpdate, and for the cluster.
func (b *board) release(t *testing.T, version string) {
	b.write(t, "payload", version)
	b.write(t, "sw-description", fmt.Sprintf(`software = { version = %q; hardware-compatibility = ["1.0"]; files: ({ filename = "payload"; path = %q; sha256 = "%x"; }); }`,
		version, b.path("system"), sha256.Sum256([]byte(version))))
	tool(t, b.dir, "", "openssl", "cms", "-sign", "-in", "sw-description", "-out", "sw-description.sig", "-signer", "cert.pem", "-inkey", "key.pem", "-outform", "DER", "-nosmimecap", "-binary")
	b.write(t, "board.swu", string(tool(t, b.dir, "sw-description\nsw-description.sig\npayload\n", "cpio", "-o", "-H", "crc")))
	succeeds(t, b.first, "firmware", "upload", "board", version, b.path("board.swu"), "--key", b.keyFile)
}

// boot starts SWUpdate as an init system does: with the version that runs, and after an update with the word that it has worked.
// Its sockets and files are in the directory of the test.
func (b *board) boot(t *testing.T, node int, updated bool) (shutdown func()) {
	b.write(t, "swupdate.cfg", fmt.Sprintf(`globals: { }; identify: ({ name = "model"; value = "board"; }, { name = "firmware_version"; value = %q; });`, b.system()))
	suricatta := fmt.Sprintf("-t default -i board-1 -u %s -k %s", b.Nodes()[node].URL(), b.token)
	if updated {
		suricatta += " -c 2"
	}
	log, err := os.OpenFile(b.path("log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command("swupdate", "-v", "-f", b.path("swupdate.cfg"), "-k", b.path("cert.pem"), "-H", "board:1.0", "-B", "none", "-u", suricatta)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"TMPDIR=" + b.dir, "RUNTIME_DIRECTORY=" + b.dir}, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	shutdown = func() {
		if cmd.ProcessState == nil {
			syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
			cmd.Wait()
		}
	}
	t.Cleanup(shutdown)
	return shutdown
}

func (u *updating) swupdate(t *testing.T) {
	for _, program := range []string{"swupdate", "cpio", "openssl"} {
		if _, err := exec.LookPath(program); err != nil {
			testenv.Missing(t, "%s is not installed: make test-deps installs it", program)
		}
	}
	dir, err := os.MkdirTemp("", "swu") // short enough for the names of sockets
	if err != nil {
		t.Fatal(err)
	}
	b := &board{updating: u, dir: dir}
	t.Cleanup(func() {
		if log, _ := os.ReadFile(b.path("log")); t.Failed() {
			t.Logf("swupdate:\n%s", log[max(0, len(log)-6000):])
		}
		os.RemoveAll(dir)
	})
	tool(t, dir, "", "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "key.pem", "-out", "cert.pem", "-subj", "/CN=board", "-addext", "extendedKeyUsage=emailProtection")
	for _, version := range []string{"1.0", "2.0", "3.0"} {
		b.release(t, version)
	}
	var made struct{ Token string }
	json.Unmarshal([]byte(succeeds(t, u.first, "device", "register", "board-1", "--token", "--json")), &made)
	b.token = made.Token
	succeeds(t, u.first, "device", "logins", "required", "--force")
	for _, c := range []struct {
		device, token string
		want          int
	}{{"board-1", b.token, 200}, {"board-1", "wrong", 401}, {"board-2", b.token, 403}} {
		if status, body := fetchFirmware(t, u.first.URL()+"/default/controller/v1/"+c.device, "Authorization", "TargetToken "+c.token); status != c.want {
			t.Errorf("a poll for %s: %d %s, want %d", c.device, status, body, c.want)
		}
	}

	b.write(t, "system", "1.0")
	shutdown := b.boot(t, 0, false)
	reports := func(version string) func() bool {
		return func() bool {
			out, _, _ := try(t, "device", "attributes", "get", "board-1", "--api", u.first.URL())
			return strings.Contains(out, version)
		}
	}
	testenv.Eventually(t, "the board has told its version", reports("1.0"))
	install := func(version string) {
		testenv.Eventually(t, "the file is "+version, func() bool { return b.system() == version })
	}
	succeeds(t, u.first, "firmware", "rollout", "start", "board", "2.0", "--stages", "all", "--watch", "1s")
	install("2.0")
	if r := reaches(t, u.first, "board-2-0", rolloutspec.Running); r.Progress.InProgress != 1 {
		t.Errorf("before the restart: %+v", r.Progress)
	}
	shutdown()
	shutdown = b.boot(t, 1, true)
	reaches(t, u.first, "board-2-0", rolloutspec.Completed)

	// The next one is withdrawn between installation and restart. The board's "it has worked" must not count for the way back.
	succeeds(t, u.first, "firmware", "rollout", "start", "board", "3.0", "--stages", "all")
	install("3.0")
	shutdown()
	succeeds(t, u.first, "firmware", "rollout", "rollback", "board-3-0")
	shutdown = b.boot(t, 2, true)
	install("2.0")
	testenv.Eventually(t, "the board has told that it runs 3.0", reports("3.0"))
	reaches(t, u.first, "board-3-0", rolloutspec.RollingBack)
	shutdown()
	b.boot(t, 0, true)
	reaches(t, u.first, "board-3-0", rolloutspec.RolledBack)
}
