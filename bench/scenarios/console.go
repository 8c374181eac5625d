package scenarios

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// ConsoleConfig of the scenario of the console's pages.
type ConsoleConfig struct {
	Devices int `default:"1000000" help:"Number of devices, each with four sensors and four attributes; a million need about 3 GiB per node."`
	Nodes   int `default:"3" help:"Number of nodes; with up to three, each holds all devices."`
	Visits  int `default:"20" help:"Number of visits per page."`
	bench.Setup
}

// Console is how large and how fast pages are.
type Console struct {
	Devices    int           `json:"devices"`
	Nodes      int           `json:"nodes"`
	Pages      []ConsolePage `json:"pages"`
	LoadBefore float64       `json:"load_average_before"`
	LoadAfter  float64       `json:"load_average_after"`
	Checks     report.Checks `json:"-"`
}

// ConsolePage is a page as a browser with an empty cache gets it: with its styles, scripts and what these import, one after the other.
type ConsolePage struct {
	Name     string     `json:"name"`
	Path     string     `json:"path"`
	Files    int        `json:"files"`
	Bytes    int        `json:"bytes"` // as they are sent, with gzip
	Unpacked int        `json:"unpacked_bytes"`
	Time     bench.Gaps `json:"time"`
	// CPU is that of all nodes for a visit, whatever else they do meanwhile. It depends less on the load of the machine than Time.
	CPU float64 `json:"cpu_ms"`

	first bool   // the limits hold for it
	shows string // a part of the right answer
}

const (
	firstPageBytes = 100_000
	firstPageMs    = 200
	consoleBatch   = 5000
	consoleStride  = 7919 // a prime: devices come in another order than that of their ids
)

func consoleDevice(i int) string { return fmt.Sprintf("meter-%07d", i) }

// RunConsole measures it on a fresh cluster.
func RunConsole(ctx context.Context, cfg ConsoleConfig) (out *Console, err error) {
	c, stop, err := bench.FreshCluster(ctx, cfg.Dir, devcluster.Options{Binary: cfg.Binary, Nodes: cfg.Nodes, Shards: cfg.Shards, Debug: true})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	fmt.Fprintf(cfg.Progress, "sending one message from each of %s devices\n", report.Count(cfg.Devices))
	if err := cfg.fill(ctx, c.Nodes()[0]); err != nil {
		return nil, err
	}
	last := cfg.Devices - 1
	out = &Console{Devices: cfg.Devices, Nodes: cfg.Nodes, LoadBefore: bench.LoadAverage(), Pages: []ConsolePage{
		{Name: "Overview", Path: "/", shows: "Overview", first: true},
		{Name: "Devices", Path: "/devices", shows: consoleDevice(0), first: true},
		{Name: "search that matches one", Path: fmt.Sprintf("/devices?q=sn%08x", last), shows: consoleDevice(last)},
		{Name: "expression that matches few", Path: "/devices?where=" + url.QueryEscape(`attributes.site = "site-7" and battery < 10`), shows: consoleDevice(7)},
		{Name: "number of all devices", Path: "/device-count?registered=true", shows: fmt.Sprintf(":%d}", cfg.Devices)},
		{Name: "a device", Path: "/devices/" + consoleDevice(last), shows: "humidity"},
		{Name: "Anomalies", Path: "/alerts", shows: "Matching alerts"},
	}}
	for i := range out.Pages {
		p := &out.Pages[i]
		if err := p.measure(ctx, c, cfg.Visits); err != nil {
			return nil, fmt.Errorf("%s: %w", p.Name, err)
		}
		if p.first {
			out.Checks = append(out.Checks, report.Check{
				Name: fmt.Sprintf("%s is at most 100 KB and loads within %d ms at p90", p.Name, firstPageMs), Passed: p.Bytes <= firstPageBytes && p.Time.P90 <= firstPageMs,
				Detail: fmt.Sprintf("%s B, %s ms", report.Count(p.Bytes), report.Number(p.Time.P90)),
			})
		}
	}
	out.LoadAfter = bench.LoadAverage()
	return out, nil
}

// fill has each device report once, and waits until that is stored.
func (cfg *ConsoleConfig) fill(ctx context.Context, n *devcluster.Node) error {
	cl, err := n.Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	stride := consoleStride
	if cfg.Devices%stride == 0 {
		stride = 1
	}
	var body []byte
	for k := range cfg.Devices {
		i := k * stride % cfg.Devices
		body = fmt.Appendf(body, `{"device_id":%q,"sensors":{"temperature":%d.5,"humidity":%d,"pressure":1013,"battery":%d},`+
			`"metadata":{"model":"m%d","firmware_version":"1.%d.0","site":"site-%d","serial":"SN%08X"}}`+"\n", consoleDevice(i), i%30, i%70, i%97, i%20, i%5, i%5000, i)
		if (k+1)%consoleBatch == 0 || k+1 == cfg.Devices {
			if _, err := cl.Publish(ctx, body, ""); err != nil {
				return fmt.Errorf("publish: %w", err)
			}
			body = nil
		}
	}
	for {
		if ledger, err := cl.Ledger(ctx); err != nil || ledger.Totals.Pending == 0 {
			return err
		}
		if err := retry.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// linked finds the files that a page, a style sheet or a module names.
var linked = regexp.MustCompile(`(?:href|src)="(/static/[^"]+)"|(?m)^import (?:[^;]* from )?'(\.[^']+)';`)

func (p *ConsolePage) measure(ctx context.Context, c *devcluster.Cluster, visits int) error {
	before, err := cpuOfNodes(c)
	if err != nil {
		return err
	}
	if err := p.visit(ctx, c.Nodes()[0].URL(), visits); err != nil {
		return err
	}
	after, err := cpuOfNodes(c)
	p.CPU = bench.Milliseconds(after-before) / float64(visits)
	return err
}

func cpuOfNodes(c *devcluster.Cluster) (sum time.Duration, err error) {
	for _, n := range c.Nodes() {
		cpu, err := bench.CPUOf(n.PID)
		if err != nil {
			return 0, err
		}
		sum += cpu
	}
	return sum, nil
}

func (p *ConsolePage) visit(ctx context.Context, base string, visits int) error {
	var times []time.Duration
	for range visits {
		browser := &http.Client{Transport: &http.Transport{}} // with a connection of its own
		p.Bytes, p.Unpacked = 0, 0
		files, began := []string{p.Path}, time.Now()
		for p.Files = 0; p.Files < len(files); p.Files++ {
			file := files[p.Files]
			sent, text, err := fetchFile(ctx, browser, base+file)
			if err != nil {
				return err
			}
			if p.Files == 0 && !strings.Contains(text, p.shows) {
				return fmt.Errorf("%s does not show %q", file, p.shows)
			}
			p.Bytes, p.Unpacked = p.Bytes+sent, p.Unpacked+len(text)
			files = appendLinked(files, file, text)
		}
		times = append(times, time.Since(began))
		browser.CloseIdleConnections()
	}
	p.Time = bench.GapsOf(times)
	return nil
}

func appendLinked(files []string, file, text string) []string {
	if strings.Contains(file, "/third_party/") { // imports nothing
		return files
	}
	for _, m := range linked.FindAllStringSubmatch(text, -1) {
		name := m[1]
		if name == "" {
			name = path.Join(path.Dir(file), m[2])
		}
		if !slices.Contains(files, name) {
			files = append(files, name)
		}
	}
	return files
}

func fetchFile(ctx context.Context, browser *http.Client, address string) (sent int, text string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return 0, "", err
	}
	req.Header = http.Header{"Accept": {"text/html,*/*;q=0.8"}, "Accept-Encoding": {"gzip"}}
	res, err := browser.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return 0, "", errors.Join(err, fmt.Errorf("GET %s: %s", address, res.Status))
	}
	if res.Header.Get("Content-Encoding") != "gzip" {
		return len(body), string(body), nil
	}
	packed, err := gzip.NewReader(bytes.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	unpacked, err := io.ReadAll(packed)
	return len(body), string(unpacked), err
}

// Report is the result for people.
func (c *Console) Report() *report.Report {
	r := &report.Report{Title: "The console", Checks: c.Checks, Summary: fmt.Sprintf(
		"Pages with all styles and scripts, fetched sequentially with an empty cache; %s devices, nodes: %d. Rendering time is not included.", report.Count(c.Devices), c.Nodes)}
	t := r.Table("Pages", "", ">files", ">KB sent", ">KB unpacked", ">p50 ms", ">p90 ms", ">max ms", ">CPU ms")
	t.Note = fmt.Sprintf("Load average %.1f before, %.1f after.", c.LoadBefore, c.LoadAfter)
	for _, p := range c.Pages {
		t.Row(p.Name, p.Files, float64(p.Bytes)/1000, float64(p.Unpacked)/1000, p.Time.P50, p.Time.P90, p.Time.Max, p.CPU)
	}
	return r
}
