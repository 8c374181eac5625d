package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// sshdAsRoot gives the server the user and the directory that its package would create, without changing the machine.
const sshdAsRoot = `{ grep -v '^root:\|^sshd:' /etc/passwd; echo 'root:*:0:0::/root:/bin/sh'; echo 'sshd:*:65534:65534::/run/sshd:/bin/false'; } >passwd
	mount --bind passwd /etc/passwd
	echo 'root:*:20000::::::' >shadow
	mount --bind shadow /etc/shadow
	mount -t tmpfs -o mode=755 none /run
	mkdir -m 755 /run/sshd
	exec "$@"`

// startSSHServer runs OpenSSH on loopback addresses. It executes dir/machine for every command, and dir/ssh_config leads to it.
func startSSHServer(t *testing.T, dir, path string, addresses ...string) {
	t.Helper()
	tools, err := exec.Command("../deploy/tools.sh", "sshd").Output()
	if err != nil {
		testenv.Missing(t, "sshd: %v: make test-deps installs it", err)
	}
	programs := strings.Split(strings.TrimSpace(string(tools)), ":")
	sshd := filepath.Join(programs[len(programs)-1], "sshd")
	port, err := devcluster.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	server := fmt.Sprintf("Port %d\nHostKey %[2]s/key\nAuthorizedKeysFile %[2]s/key.pub\nForceCommand %[2]s/machine\nStrictModes no\nPidFile none\n", port, dir)
	for _, address := range addresses {
		server += "ListenAddress " + address + "\n"
	}
	for option, name := range map[string]string{"SshdSessionPath": "sshd-session", "SshdAuthPath": "sshd-auth"} { // from OpenSSH 9.8 and 10
		if helper, err := exec.LookPath(filepath.Join(sshd, "../../lib/openssh", name)); err == nil {
			server += option + " " + helper + "\n"
		}
	}
	client := fmt.Sprintf("Port %d\nIdentityFile %[2]s/key\nUserKnownHostsFile %[2]s/known_hosts\nStrictHostKeyChecking accept-new\nBatchMode yes\n", port, dir)
	for name, text := range map[string]string{"sshd_config": server, "ssh_config": client, "path": path} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", dir+"/key").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	args := []string{sshd, "-D", "-f", dir + "/sshd_config", "-E", dir + "/sshd.log"}
	if os.Geteuid() == 0 {
		args = append([]string{"unshare", "--mount", "sh", "-ec", sshdAsRoot, "sh"}, args...)
	}
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir = dir
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Wait()
		if log, _ := os.ReadFile(dir + "/sshd.log"); t.Failed() {
			t.Logf("sshd: %s", log)
		}
	})
	testenv.Eventually(t, "sshd listens", func() error {
		conn, err := net.Dial("tcp", net.JoinHostPort(addresses[0], fmt.Sprint(port)))
		if err != nil {
			return err
		}
		return testenv.Expect(conn.Close() == nil)
	})
}
