package pgtest

import (
	"context"
	"fmt"
	"net"
	"net/url"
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

// Pool starts PgBouncer with a pool_mode (session, transaction, statement) in front of a
// database of this server and returns the URL that goes through it. Few
// sessions of the server make clients meet what others have left. It ends with the test, which is
// skipped (in CI: fails) where PgBouncer is not installed.
func (s *Server) Pool(tb testing.TB, database, mode string, sessions int) string {
	tb.Helper()
	testenv.Extended(tb)
	bin, err := exec.LookPath("pgbouncer")
	if err != nil {
		bin = "/usr/sbin/pgbouncer" // not in everybody's PATH
	}
	if _, err := os.Stat(bin); err != nil {
		testenv.Missing(tb, "PgBouncer is not installed: run deploy/test-deps.sh")
	}
	u, err := url.Parse(database)
	if err != nil {
		tb.Fatal(err)
	}
	port, err := freePort()
	if err != nil {
		tb.Fatal(err)
	}
	host, serverPort, name := u.Hostname(), u.Port(), strings.TrimPrefix(u.Path, "/")
	users := filepath.Join(s.dir, "users")
	ini := fmt.Sprintf(`[databases]
%s = host=%s port=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = trust
auth_file = %s
pool_mode = %s
default_pool_size = %d
`, name, host, serverPort, port, users, mode, sessions)
	file := filepath.Join(s.dir, "pool"+strconv.Itoa(port)+".ini")
	for path, text := range map[string]string{file: ini, users: `"postgres" ""` + "\n"} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil { //nolint:gosec // another user reads it
			tb.Fatal(err)
		}
	}
	cmd := s.command(context.Background(), "pgbouncer", file)
	cmd.Path, cmd.SysProcAttr.Setpgid = bin, true
	var log strings.Builder
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGKILL)
		_ = cmd.Wait()
		if tb.Failed() {
			tb.Log(log.String())
		}
	})
	u.Host = net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	for end := time.Now().Add(startTimeout); ; time.Sleep(10 * time.Millisecond) {
		c, err := net.Dial("tcp", u.Host)
		if err == nil {
			_ = c.Close()
			return u.String()
		}
		if time.Now().After(end) {
			tb.Fatalf("PgBouncer does not answer: %v", err)
		}
	}
}
