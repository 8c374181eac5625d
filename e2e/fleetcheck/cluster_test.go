package fleetcheck

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/alertmanagertest"
	"github.com/sluice-iot/sluice/internal/testing/browser"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/smtptest"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const (
	root    = "../.."
	shards  = 6
	timeout = 5 * time.Minute // of one step
)

// cluster is Sluice with the systems that the cookbook connects it to.
type cluster struct {
	*devcluster.Cluster
	api             *client.Client
	store, database string
	server          *pgtest.Server // nil unless the test has started the database
	dir             string         // of scripts
	environ         []string
	nodeEnviron     []string
	addresses       *strings.Replacer // from the printed addresses to the real ones
	ids             map[string]string // that the cluster has assigned
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startCluster(t *testing.T, store string, nodeEnviron ...string) *cluster {
	python, err := filepath.Abs(root + "/store/parquet/testdata/pandas/env/bin/python")
	must(t, err)
	for _, program := range []string{python, "kcat", "curl"} {
		if _, err := exec.LookPath(program); err != nil {
			testenv.Missing(t, "%v: make test-deps installs it", err)
		}
	}
	c := &cluster{store: store, dir: t.TempDir(), ids: map[string]string{}, nodeEnviron: nodeEnviron}
	if store == "postgres" {
		c.database = c.emptyDatabase(t)
	}
	binary := os.Getenv("FLEET_BINARY")
	if binary == "" {
		binary = testbin.Sluice(t)
	}
	c.startNodes(t, binary)
	slack := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(slack.Close)
	c.addresses = strings.NewReplacer(
		"127.0.0.1:8080", c.Nodes()[0].HTTP,
		"kafka:9092", startKafka(t),
		"http://alertmanager:9093", alertmanagertest.Start(t),
		"relay.example.com:25", smtptest.Start(t, smtptest.Options{}).Addr,
		"https://hooks.slack.com", slack.URL)
	c.environ = append(os.Environ(), "BINARY="+binary, "PYTHON="+python, "SLUICE_API="+c.Nodes()[0].URL(), "TZ=UTC")
	return c
}

func (c *cluster) emptyDatabase(t *testing.T) string {
	url := os.Getenv("FLEET_DATABASE")
	if url == "" {
		c.server = pgtest.Start(t, pgtest.Options{FromTemplate: true})
		return c.server.Database(t)
	}
	conn, err := bench.ConnectEmpty(t.Context(), url)
	must(t, err)
	must(t, conn.Close(t.Context()))
	return url
}

func (c *cluster) startNodes(t *testing.T, binary string) {
	nodes := setting(t, "NODES", 3)
	free, err := devcluster.FreePorts(2 * nodes)
	must(t, err)
	port := setting(t, "PORT", free)
	opt := devcluster.Options{
		Binary: binary, Dir: t.TempDir(), Nodes: nodes, Zones: []string{"a", "b", "c"},
		MQTTPort: port, HTTPPort: port + nodes, Shards: shards, Database: c.database, Edge: true, Debug: true,
	}
	if os.Getenv("FLEET_DEVICES") == "" { // the small run would otherwise end before its first flush
		opt.FlushInterval = 2 * time.Second
		opt.Environ = []string{"SLUICE_WAL_SEGMENT_MIB=4"}
	}
	opt.Environ = append(opt.Environ, c.nodeEnviron...)
	c.Cluster = testcluster.StartWith(t, opt)
	c.api, err = c.Nodes()[0].Client()
	must(t, err)
	t.Cleanup(func() { c.api.Close() })
}

// startKafka returns the address of a broker with one record to read.
func startKafka(t *testing.T) string {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "telemetry", "readings"))
	must(t, err)
	t.Cleanup(kafka.Close)
	producer, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...))
	must(t, err)
	defer producer.Close()
	record := &kgo.Record{Topic: "telemetry", Key: []byte("from-kafka"), Value: []byte(`{"sensors":{"flow":42}}`)}
	must(t, producer.ProduceSync(t.Context(), record).FirstErr())
	return kafka.ListenAddrs()[0]
}

// output is the result of a script, or the body of a page.
type output struct {
	text, stderr string
	cpu          time.Duration
}

func (c *cluster) shell(ctx context.Context, script string) (output, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-ec", `sluice() { "$BINARY" "$@"; }`+"\n"+c.addresses.Replace(script))
	var stderr strings.Builder
	cmd.Dir = c.dir
	cmd.Env = c.environ
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	text, err := cmd.Output()
	if err != nil {
		return output{}, fmt.Errorf("%w: %s", cmp.Or(ctx.Err(), err), &stderr)
	}
	return output{string(text), stderr.String(), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}, nil
}

var problemPattern = regexp.MustCompile(`<p class="note bad" role="alert">.+?</p>`)

// page also fails if only one section of the page reports an error.
func (c *cluster) page(ctx context.Context, path string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	body, err := browser.Get(ctx, c.Nodes()[0].URL()+os.Expand(path, func(name string) string { return c.ids[name] }))
	if problem := problemPattern.FindString(body); err == nil && problem != "" {
		err = fmt.Errorf("the page reports: %s", browser.Text(problem))
	}
	return body, err
}
