package natstest

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const startTimeout = time.Minute

var program = sync.OnceValues(func() (string, error) {
	if path, err := exec.LookPath("nats-server"); err == nil {
		return path, nil
	}
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOMOD: %w", err)
	}
	dirs, err := exec.Command(filepath.Join(filepath.Dir(string(module)), "deploy/tools.sh"), "nats-server").Output()
	if err != nil {
		return "", fmt.Errorf("deploy/tools.sh nats-server: %w", err)
	}
	for _, dir := range filepath.SplitList(strings.TrimSpace(string(dirs))) {
		if path, err := exec.LookPath(filepath.Join(dir, "nats-server")); err == nil {
			return path, nil
		}
	}
	return "", exec.ErrNotFound
})

// Server is a nats-server process on a loopback port.
type Server struct {
	Addr string // HOST:PORT

	tb  testing.TB
	dir string
	cmd *exec.Cmd
}

// Start runs a server with additional configuration until the test ends.
func Start(tb testing.TB, config string) *Server {
	tb.Helper()
	testenv.Extended(tb)
	s := &Server{Addr: "127.0.0.1:-1", tb: tb, dir: tb.TempDir()}
	config = fmt.Sprintf("jetstream {store_dir: %q, max_file_store: 1GB}\nports_file_dir: %q\n%s\n", s.dir, s.dir, config)
	if err := os.WriteFile(filepath.Join(s.dir, "nats.conf"), []byte(config), 0o600); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(s.Kill)
	s.Restart()
	return s
}

// Kill ends the process with SIGKILL.
func (s *Server) Kill() {
	if s.cmd != nil {
		_ = s.cmd.Process.Kill()
		_ = s.cmd.Wait() // reports the signal
		s.cmd = nil
	}
}

// Restart starts a killed server with the same port and data.
func (s *Server) Restart() {
	s.tb.Helper()
	path, err := program()
	if err != nil {
		testenv.Missing(s.tb, "nats-server is missing: %v", err)
	}
	host, port, _ := strings.Cut(s.Addr, ":")
	log := filepath.Join(s.dir, "nats.log")
	cmd := exec.Command(path, "-c", filepath.Join(s.dir, "nats.conf"), "-a", host, "-p", port, "-l", log)
	if err := cmd.Start(); err != nil {
		s.tb.Fatal(err)
	}
	s.cmd = cmd
	for deadline := time.Now().Add(startTimeout); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		var ports struct{ NATS []string }
		text, _ := os.ReadFile(filepath.Join(s.dir, fmt.Sprintf("nats-server_%d.ports", cmd.Process.Pid)))
		if json.Unmarshal(text, &ports) == nil && len(ports.NATS) > 0 {
			_, s.Addr, _ = strings.Cut(ports.NATS[0], "://")
			return
		}
	}
	text, _ := os.ReadFile(log)
	s.tb.Fatalf("nats-server did not start:\n%s", text)
}

// JetStream returns a client that reconnects after a restart.
func (s *Server) JetStream(opts ...nats.Option) jetstream.JetStream {
	s.tb.Helper()
	conn, err := nats.Connect(s.Addr, append(opts, nats.Timeout(startTimeout), nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))...)
	if err != nil {
		s.tb.Fatal(err)
	}
	s.tb.Cleanup(conn.Close)
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(startTimeout))
	if err != nil {
		s.tb.Fatal(err)
	}
	return js
}

// LeafURL returns the URL on which the server accepts leaf nodes.
func (s *Server) LeafURL() string {
	s.tb.Helper()
	log, _ := os.ReadFile(filepath.Join(s.dir, "nats.log"))
	_, rest, ok := strings.Cut(string(log), "Listening for leafnode connections on ")
	if !ok {
		s.tb.Fatalf("nats-server does not accept leaf nodes:\n%s", log)
	}
	addr, _, _ := strings.Cut(rest, "\n")
	return "nats://" + addr
}

// StartCluster runs three servers. They may not have elected a leader yet.
func StartCluster(tb testing.TB) (servers []*Server) {
	tb.Helper()
	// JetStream needs a route on every server, so the first one is its own seed.
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	seed := free.Addr().String()
	_ = free.Close()
	for i, listen := range []string{seed, "127.0.0.1:-1", "127.0.0.1:-1"} {
		config := fmt.Sprintf("server_name: s%d\ncluster {name: test, listen: %q, routes: [%q]}", i, listen, "nats://"+seed)
		servers = append(servers, Start(tb, config))
	}
	return servers
}
