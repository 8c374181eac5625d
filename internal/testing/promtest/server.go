package promtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/common/model"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// Speed makes the scrape of every second one of every 30 s, as the chart has it.
const Speed = 30

// Config of a Server.
type Config struct {
	Rules string // file
	Dir   string // for configuration, samples and log; created when absent
	Speed int    // by which the durations of the rules are divided; 1 leaves them
}

// Server is a running Prometheus.
type Server struct {
	URL     string // http://127.0.0.1:PORT
	Targets string // file that it reads its targets from, in the format of file_sd_configs

	cfg   Config
	cmd   *exec.Cmd
	ended chan struct{}

	overload atomic.Int64 // when the machine last was overloaded, in Unix nanoseconds

	mu     sync.Mutex
	relays map[string]*httptest.Server // by the address behind them
}

const configuration = `global: {scrape_interval: 1s, evaluation_interval: 500ms}
rule_files: [rules.yaml]
scrape_configs: [{job_name: nodes, file_sd_configs: [{files: [targets.json], refresh_interval: 1s}]}]
`

// Start starts the prometheus of PATH, without targets. Queries wait until it answers.
func Start(cfg Config) (*Server, error) {
	program, err := exec.LookPath("prometheus")
	if err != nil {
		return nil, fmt.Errorf("%w: PATH=$(deploy/tools.sh promtool):$PATH has one", err)
	}
	rules, err := os.ReadFile(cfg.Rules)
	if err != nil {
		return nil, fmt.Errorf("read rules: %w", err)
	}
	port, err := devcluster.FreePorts(1)
	if err != nil {
		return nil, err
	}
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	s := &Server{URL: "http://" + addr, Targets: filepath.Join(cfg.Dir, "targets.json"), cfg: cfg, ended: make(chan struct{}), relays: map[string]*httptest.Server{}}
	err = errors.Join(os.MkdirAll(cfg.Dir, 0o750), s.write("rules.yaml", faster(rules, cfg.Speed)), s.write("prometheus.yaml", []byte(configuration)))
	if err != nil {
		return nil, fmt.Errorf("configure Prometheus: %w", err)
	}
	out, err := os.Create(filepath.Join(cfg.Dir, "log"))
	if err != nil {
		return nil, fmt.Errorf("open the log of Prometheus: %w", err)
	}
	defer out.Close() // the child has its own descriptor
	s.cmd = exec.Command(program, "--config.file=prometheus.yaml", "--storage.tsdb.path=data", "--web.listen-address="+addr)
	s.cmd.Dir, s.cmd.Stdout, s.cmd.Stderr = cfg.Dir, out, out
	if err := s.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start Prometheus: %w", err)
	}
	go func() {
		_ = s.cmd.Wait() // its log says how it ended
		close(s.ended)
	}()
	go s.watchMachine()
	return s, nil
}

// loadMax is how many processes may wait for each core: the drills alone make about one.
const loadMax = 4

// watchMachine notes when the machine is overloaded, where it tells (proc(5)).
func (s *Server) watchMachine() {
	for {
		var load float64
		if b, err := os.ReadFile("/proc/loadavg"); err == nil {
			_, _ = fmt.Sscan(string(b), &load) // else it stays 0
		}
		if load > loadMax*float64(runtime.NumCPU()) {
			s.overload.Store(time.Now().UnixNano())
		}
		select {
		case <-s.ended:
			return
		case <-time.After(time.Second):
		}
	}
}

var duration = regexp.MustCompile(`(\[|\boffset |\bfor: )((?:\d+(?:ms|[smhdw]))+)\b`)

// faster divides the durations of rules.
func faster(rules []byte, speed int) []byte {
	return duration.ReplaceAllFunc(rules, func(found []byte) []byte {
		m := duration.FindSubmatch(found)
		d, err := model.ParseDuration(string(m[2]))
		if err != nil {
			return found // Prometheus names it
		}
		return fmt.Appendf(nil, "%s%dms", m[1], time.Duration(d).Milliseconds()/int64(max(speed, 1)))
	})
}

// write replaces a file at once.
func (s *Server) write(name string, content []byte) error {
	return vfs.ReplaceFileUnsynced(filepath.Join(s.cfg.Dir, name), content, 0o600)
}

// Scrape replaces the targets by these host:port, which Prometheus follows within some seconds. All get a label node that is
// not the id of a node, as they do in many installations of Kubernetes.
func (s *Server) Scrape(addrs ...string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	targets := []string{}
	for _, addr := range addrs {
		if host, _, _ := net.SplitHostPort(addr); !net.ParseIP(host).IsLoopback() {
			if s.relays[addr] == nil {
				relay := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
				relay.ErrorLog = log.New(io.Discard, "", 0) // Prometheus is told
				s.relays[addr] = httptest.NewServer(relay)
			}
			addr = s.relays[addr].Listener.Addr().String()
		}
		targets = append(targets, addr)
	}
	b, err := json.Marshal([]map[string]any{{"targets": targets, "labels": map[string]string{"node": "machine"}}})
	if err = errors.Join(err, s.write("targets.json", b)); err != nil {
		return fmt.Errorf("write targets: %w", err)
	}
	return nil
}

// Close ends the process; the directory stays.
func (s *Server) Close() {
	_ = s.cmd.Process.Kill() // it may have ended
	<-s.ended
	for _, relay := range s.relays {
		relay.Close()
	}
}
