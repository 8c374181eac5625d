package fieldbustest

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// Server is a process that answers each line of its input with a line that starts with "ok".
type Server struct {
	// Ready has the words of its first answer. The first is its address.
	Ready []string
	// Kill ends it without a shutdown.
	Kill func()

	in  io.Writer
	out *bufio.Scanner
}

// Modbus starts testdata/server.py of the package modbus, which is in dir.
func Modbus(t *testing.T, dir string, args ...string) *Server {
	t.Helper()
	testenv.Extended(t)
	if _, err := os.Stat("/usr/lib/python3/dist-packages/pymodbus"); err != nil {
		testenv.Missing(t, "pymodbus is not installed: run make test-deps")
	}
	return start(t, "/usr/bin/python3", filepath.Join(dir, "testdata/server.py"), args)
}

// OPCUA starts testdata/server/server.mjs of the package opcua, which is in dir. It keeps its certificates in pki.
func OPCUA(t *testing.T, dir, pki string, args ...string) *Server {
	t.Helper()
	testenv.Extended(t)
	if _, err := os.Stat(filepath.Join(dir, "testdata/server/node_modules")); err != nil {
		testenv.Missing(t, "node-opcua is not installed: run make test-deps")
	}
	return start(t, "node", filepath.Join(dir, "testdata/server/server.mjs"), append([]string{pki}, args...))
}

func start(t *testing.T, interpreter, script string, args []string) *Server {
	t.Helper()
	cmd := exec.Command(interpreter, append([]string{script}, args...)...)
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	s := &Server{in: in, out: bufio.NewScanner(out), Kill: sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})}
	t.Cleanup(s.Kill)
	s.Ready = strings.Fields(s.answer(t))
	return s
}

// Do sends a command and returns the answer.
func (s *Server) Do(t *testing.T, words ...any) string {
	t.Helper()
	fmt.Fprintln(s.in, words...)
	return s.answer(t)
}

func (s *Server) answer(t *testing.T) string {
	t.Helper()
	defer time.AfterFunc(3*waitMax, s.Kill).Stop()
	for s.out.Scan() {
		if answer, ok := strings.CutPrefix(s.out.Text(), "ok"); ok {
			return strings.TrimSpace(answer)
		}
		t.Log(s.out.Text())
	}
	t.Fatal("the server ended without an answer")
	return ""
}
