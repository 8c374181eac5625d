package rehearsal

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/child"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// cluster is a set of nodes, and an operator's means of reaching them.
type cluster struct {
	*devcluster.Cluster
	binary, dir string
	ca, token   string // a path and a secret; empty for an open cluster
	environ     []string
	api         *client.Client
	turn        atomic.Uint32
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await repeats an attempt until it succeeds. After the timeout, it returns the last error.
func await(ctx context.Context, timeout time.Duration, attempt func() error) error {
	for began := time.Now(); ; {
		err := attempt()
		if err == nil || time.Since(began) > timeout || !retry.Wait(ctx, min(250*time.Millisecond+time.Since(began)/10, 5*time.Second)) {
			return err
		}
	}
}

// background runs tasks until stop is called or the test ends.
func background(t *testing.T, tasks ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func startCluster(t *testing.T, cfg *config, opt devcluster.Options) *cluster {
	port, err := devcluster.FreePorts(2 * opt.Nodes)
	must(t, err)
	if !opt.Standby {
		port = variable(t, "PORT", strconv.Itoa(port), strconv.Atoi)
	}
	opt.Binary = cfg.binary
	opt.Dir = t.TempDir()
	opt.Zones = []string{"a", "b", "c"}
	opt.MQTTPort, opt.HTTPPort = port, port+opt.Nodes
	opt.Shards = uint32(cfg.shards)
	opt.Debug = true
	opt.OwnSessions = opt.Database != "" && !opt.Standby
	opt.Environ = append(opt.Environ, "SLUICE_WAL_LATENCY_BUDGET=50ms")
	c := &cluster{binary: cfg.binary, dir: opt.Dir}
	c.Cluster = testcluster.StartWith(t, opt)
	first := c.Nodes()[0]
	if opt.Secure {
		c.ca = first.CA
		c.token = strings.TrimSpace(readFile(t, filepath.Join(first.Data, "admin.token")))
	}
	if opt.Secure && !opt.Standby {
		c.token = c.createToken(t, "alice", "admin")
	}
	c.api, err = client.New(client.Config{URL: first.URL(), HTTP: c.httpClient(c.token)})
	must(t, err)
	return c
}

func readFile(t *testing.T, path string) string {
	b, err := os.ReadFile(path)
	must(t, err)
	return string(b)
}

func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *cluster) createToken(t *testing.T, name, role string) string {
	return strings.TrimSpace(c.run(t, "token", "create", name, "--role", role))
}

func (c *cluster) command(ctx context.Context, args ...string) *exec.Cmd {
	var urls []string
	for _, n := range c.Nodes() {
		urls = append(urls, n.URL())
	}
	cmd := exec.CommandContext(ctx, c.binary, args...)
	cmd.Env = slices.Concat(os.Environ(), c.environ, []string{"SLUICE_API=" + strings.Join(urls, ","), "SLUICE_API_CA=" + c.ca, "SLUICE_TOKEN=" + c.token})
	cmd.SysProcAttr = child.Attributes()
	return cmd
}

// try runs a command of sluice, and returns its standard output.
func (c *cluster) try(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := c.command(ctx, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("sluice %s: %w: %.1000s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), err
}

func (c *cluster) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.try(t.Context(), args...)
	must(t, err)
	return out
}

// pick returns the running nodes in turn, as a load balancer does.
func (c *cluster) pick() (n *devcluster.Node) {
	first := int(c.turn.Add(1))
	for i := range c.Nodes() {
		if n = c.Nodes()[(first+i)%len(c.Nodes())]; n.Running() {
			break
		}
	}
	return n
}

// dial reads the CA for each connection, so clients follow a rotation. An identity selects a client certificate.
func (c *cluster) dial(ctx context.Context, addr, identity string) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: time.Minute}
	if c.ca == "" {
		return dialer.DialContext(ctx, "tcp", addr)
	}
	var cert, key string
	if identity != "" {
		cert, key = c.path("certs/"+identity+".pem"), c.path("certs/"+identity+".key")
	}
	conf, err := tlsfiles.Client(c.ca, cert, key)
	if err != nil {
		return nil, err
	}
	return (&tls.Dialer{NetDialer: dialer, Config: conf}).DialContext(ctx, "tcp", addr)
}

type bearer struct {
	http.RoundTripper
	token string
}

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	if b.token != "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+b.token)
	}
	return b.RoundTripper.RoundTrip(r)
}

// httpClient connects to any running node, whatever the URL says.
func (c *cluster) httpClient(token string) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return c.dial(ctx, c.pick().HTTP, "") }
	return &http.Client{Transport: bearer{&http.Transport{DialTLSContext: dial, ResponseHeaderTimeout: 5 * time.Minute}, token}}
}

// unexpected is false for the alarm that the faulty device raises throughout.
func unexpected(a alarm.Alarm) bool { return a.Code != alarm.QuarantineInvalid }

// healthy fails while the cluster has an unexpected alarm.
func (c *cluster) healthy(ctx context.Context) error {
	status, err := c.api.Status(ctx)
	if err == nil && slices.ContainsFunc(status.AlarmDetails, unexpected) {
		err = fmt.Errorf("alarms remain: %q", status.Alarms)
	}
	for _, n := range status.Nodes {
		if err == nil && n.Backlog == nil {
			err = fmt.Errorf("%s has not reported its alarms", n.ID)
		}
	}
	return err
}

// stored fails while a message waits for its flush.
func (c *cluster) stored(ctx context.Context) error {
	ledger, err := c.api.Ledger(ctx)
	if pending := ledger.Totals.Pending; err == nil && pending > 0 {
		err = fmt.Errorf("%d messages are pending", pending)
	}
	return err
}
