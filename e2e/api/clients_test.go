package api_test

import (
	"bytes"
	"compress/gzip"
	"math"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/encoding/protowire"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/testing/testnode"
	"github.com/sluice-iot/sluice/telemetry"
)

// replay sends a request as a client of another system sent it: a line with method and path,
// headers, an empty line, the body.
func (n *node) replay(name string) reply {
	n.t.Helper()
	text, err := os.ReadFile("testdata/clients/" + name + ".http")
	if err != nil {
		n.t.Fatal(err)
	}
	head, body, _ := bytes.Cut(text, []byte("\n\n"))
	lines := strings.Split(string(head), "\n")
	method, path, _ := strings.Cut(lines[0], " ")
	var header []string
	for _, line := range lines[1:] {
		key, value, _ := strings.Cut(line, ": ")
		header = append(header, key, value)
	}
	return n.do(method, path, bytes.NewReader(body), header...)
}

// latest is the latest value of a sensor, NaN without one.
func (n *node) latest(device, sensor string) float64 {
	n.t.Helper()
	r := n.get("/api/v1/devices/" + device)
	if r.status != 200 {
		return math.NaN()
	}
	for _, l := range decode[v1.Device](n.t, r).Latest {
		if l.Sensor == sensor {
			return float64(l.Value)
		}
	}
	return math.NaN()
}

// TestRecordedClientsAreUnderstood has what the clients of InfluxDB and Prometheus sent to a node.
// A repeat must change nothing; only a point without a time cannot be known again.
func TestRecordedClientsAreUnderstood(t *testing.T) {
	for _, c := range []struct {
		name, device, sensor string
		value                float64
	}{
		{"telegraf-influxdb", "web1", "cpu.usage_user{cpu=cpu-total,dc=eu}", 68.19338422392093},
		{"telegraf-influxdb_v2", "web1", "cpu.usage_user{cpu=cpu-total,dc=eu}", 68.19338422392093},
		{"telegraf-prometheusremotewrite", "web1", "cpu_usage_user{cpu=cpu-total,dc=eu}", 68.19338422392093},
		{"influxdb-client-js", "esp1", "weather.temp{location=roof}", 21.53},
		{"influx-node", "node1", "door.n", 1.5},
		{"influxdb-python", "a~20b~2F~C3~BC", "temperature", 21.5},
		{"prometheus-2.42", "127.0.0.1:21110", "sluice_wal_fsync_duration_seconds_bucket{job=sluice,le=0.0064,site=lab}", 107},
		{"prometheus-client_golang-2.0", "exp:1", "temp_sum{job=j}", 4.25},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := start(t, httpapi.Config{})
			for range 2 {
				if r := n.replay(c.name); r.status != 204 || r.body != "" {
					t.Fatalf("answer %d %s", r.status, r.body)
				}
			}
			if got := n.latest(c.device, c.sensor); got != c.value {
				t.Errorf("%s of %s is %v, want %v: %s", c.sensor, c.device, got, c.value, n.get("/api/v1/devices/"+c.device).body)
			}
			ledger := decode[v1.Ledger](t, n.get("/api/v1/ledger")).Totals
			if timeless := c.name == "influx-node"; ledger.Applied == 0 || ledger.Quarantined > 0 || !timeless && ledger.Applied != ledger.Duplicate {
				t.Errorf("ledger after a repeat: %+v", ledger)
			}
		})
	}
	if r := start(t, httpapi.Config{}).replay("telegraf-query"); r.status != 200 || r.body != `{"results":[{"statement_id":0}]}`+"\n" {
		t.Errorf("CREATE DATABASE: %d %s", r.status, r.body)
	}
}

func TestInfluxProbes(t *testing.T) {
	n := start(t, httpapi.Config{})
	if r := n.get("/ping"); r.status != 204 || r.header.Get("X-Influxdb-Version") == "" {
		t.Errorf("ping: %d %v", r.status, r.header)
	}
	if r := n.do("HEAD", "/ping", nil); r.status != 204 {
		t.Errorf("HEAD ping: %d", r.status)
	}
	if r := n.get("/health"); r.status != 200 || !strings.Contains(r.body, `"status":"pass"`) {
		t.Errorf("health: %d %s", r.status, r.body)
	}
	for query, want := range map[string]string{
		`SHOW DATABASES`:                `"name":"databases"`,
		`create database "a"; SELECT 1`: `{"statement_id":0},{"statement_id":1,"error":"SELECT 1 is not supported`,
		`DROP DATABASE a`:               `"error":"DROP DATABASE is not supported`,
	} {
		if r := n.do("POST", "/query", strings.NewReader(url.Values{"q": {query}}.Encode()), "Content-Type", "application/x-www-form-urlencoded"); r.status != 200 || !strings.Contains(r.body, want) {
			t.Errorf("%s: %d %s, want %s", query, r.status, r.body, want)
		}
	}
}

func TestInfluxWriteNamesBadLines(t *testing.T) {
	n := start(t, httpapi.Config{})
	body := "m,host=a v=1 1766577000\n\n# comment\nm,host=a v=\r\nm,host=a v=2 1766577001\r\n"
	r := n.do("POST", "/write?db=x&precision=s", strings.NewReader(body))
	if want := `{"error":"partial write: line 4: column 12: field value has unrecognized type dropped=1"}` + "\n"; r.status != 400 || r.body != want {
		t.Errorf("got  %d %s\nwant 400 %s", r.status, r.body, want)
	}
	if got := n.latest("a", "m.v"); got != 2 {
		t.Errorf("the good lines gave %v, want 2", got)
	}
	r = n.do("POST", "/api/v2/write?bucket=x", strings.NewReader("m,host=a v=1 1766577000"), "Authorization", "Token t")
	if r.status != 400 || !strings.Contains(r.body, `{"code":"invalid","message":"partial write: line 1: time 1766577000`) || !strings.Contains(r.body, "add precision=s") {
		t.Errorf("seconds without precision: %d %s", r.status, r.body)
	}
	for path, want := range map[string]string{"/write?precision=d": "use ns, us", "/write?devise=a": "devise"} {
		if r := n.do("POST", path, strings.NewReader("m v=1")); r.status != 400 || !strings.Contains(r.body, want) || !strings.HasPrefix(r.body, `{"error":`) {
			t.Errorf("%s: %d %s, want 400 and %q", path, r.status, r.body, want)
		}
	}
	if r := n.do("POST", "/write?db=x", strings.NewReader("")); r.status != 204 {
		t.Errorf("an empty write, by which clients try their password: %d %s", r.status, r.body)
	}
}

func TestInfluxClientsOfVersions2And3(t *testing.T) {
	n := start(t, httpapi.Config{})
	for i, c := range [][2]string{
		{"/api/v2/write?org=o&bucket=b&precision=s&consistency=one", "1766577000"},
		{"/api/v3/write_lp?org=&db=b&precision=millisecond&no_sync=true", "1766577000000"},
		{"/api/v3/write_lp?db=b&precision=nanosecond&accept_partial=false", "1766577000000000000"},
		{"/api/v3/write_lp?db=b", "1766577000"},
		{"/api/v3/write_lp?db=b", "1766577000000"},
		{"/api/v3/write_lp?db=b&precision=auto", "1766577000000000"},
		{"/api/v3/write_lp?db=b", "1766577000000000000"},
	} {
		id := string(rune('a' + i))
		r := n.do("POST", c[0], strings.NewReader("m,host="+id+" v=1 "+c[1]))
		if got := n.get("/api/v1/devices/" + id + "/readings").body; r.status != 204 || !strings.Contains(got, "2025-12-24T11:50:00") {
			t.Errorf("%s with time %s: %d %s, stored %s", c[0], c[1], r.status, r.body, got)
		}
	}
	for _, c := range []struct {
		partial, want string
		stored        bool
	}{{"false", "parsing failed for write_lp endpoint", false}, {"true", "partial write of line protocol occurred", true}} {
		r := n.do("POST", "/api/v3/write_lp?db=mixed&accept_partial="+c.partial, strings.NewReader("m v=1 1766577000\nm v=\n"))
		if stored := n.latest("mixed", "m.v") == 1; r.status != 400 || !strings.HasPrefix(r.body, `{"error":"`+c.want) || !strings.Contains(r.body, `"line_number":2`) || stored != c.stored {
			t.Errorf("accept_partial=%s: %d %s, the valid line is stored: %v", c.partial, r.status, r.body, stored)
		}
	}
}

func TestInfluxSettingsOfARequest(t *testing.T) {
	n := start(t, httpapi.Config{})
	const point = "m,room=kitchen,site=a v=1"
	for _, c := range []struct {
		path, device, sensor string
		header               []string
	}{
		{"/write?db=home", "home", "m.v{room=kitchen,site=a}", nil},
		{"/write", "influxdb", "m.v{room=kitchen,site=a}", nil},
		{"/api/v2/write?bucket=b&device_tag=none,%20room", "kitchen", "m.v{site=a}", nil},
		{"/write?db=home", "hall", "m.v{room=kitchen}", []string{"Sluice-Device", "hall", "Sluice-Attribute-Tags", "site"}},
	} {
		if r := n.do("POST", c.path, strings.NewReader(point), c.header...); r.status != 204 || n.latest(c.device, c.sensor) != 1 {
			t.Errorf("%s %v: %d %s, no %s of %s", c.path, c.header, r.status, r.body, c.sensor, c.device)
		}
	}
}

// Points without a time are known again by the key of their request.
func TestInfluxWriteTakesAnIdempotencyKey(t *testing.T) {
	n := start(t, httpapi.Config{})
	var seen []telemetry.Publish
	n.cluster.Inject(testnode.Faults{Publish: func(p *telemetry.Publish, done func(telemetry.Result)) bool {
		seen = append(seen, *p)
		done(telemetry.Result{Applied: 1})
		return true
	}})
	for range 2 {
		n.do("POST", "/write", strings.NewReader("\nm v=1"), "Idempotency-Key", "k1")
	}
	if len(seen) != 2 || seen[0].Client != "k1" || !seen[1].Dup || seen[0].PacketID != seen[1].PacketID {
		t.Errorf("published as %+v", seen)
	}
}

// Clients of both protocols drop what a 4xx answers, so what may be accepted later must be a 503.
func TestWhatMayComeAgainIsNo4xx(t *testing.T) {
	n := start(t, httpapi.Config{})
	request := remoteWriteV1(series{labels: []string{"__name__", "up", "instance", "a"}, at: 5, value: 1})
	for outcome, result := range map[string]telemetry.Result{
		"quota":   {Refused: 1, Refusal: telemetry.RefusalQuota, Reason: "disk at 91 %"},
		"unknown": {Unknown: 1},
	} {
		n.outcomes(result)
		for path, r := range map[string]reply{
			"/write":        n.do("POST", "/write", strings.NewReader("m v=1")),
			"/api/v2/write": n.do("POST", "/api/v2/write", strings.NewReader("m v=1")),
			"/api/v1/write": n.remoteWrite(request),
		} {
			if r.status != 503 || r.header.Get("Retry-After") == "" || strings.Contains(r.body, "partial write") {
				t.Errorf("%s with outcome %s: %d %v %s", path, outcome, r.status, r.header, r.body)
			}
		}
	}
}

func TestBodiesOverTheLimitAreRefused(t *testing.T) {
	n := start(t, httpapi.Config{BodyBytesMax: 1 << 10, MessageBytesMax: 1 << 10})
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, _ = z.Write(bytes.Repeat([]byte("m v=1\n"), 1<<10))
	_ = z.Close()
	if r := n.do("POST", "/write", &packed, "Content-Encoding", "gzip"); r.status != 413 || !strings.Contains(r.body, "1024 bytes") {
		t.Errorf("line protocol: %d %s", r.status, r.body)
	}
	if r := n.remoteWrite(make([]byte, 2<<10)); r.status != 413 {
		t.Errorf("remote write: %d %s", r.status, r.body)
	}
}

// series is one sample with the labels of its series.
type series struct {
	labels []string // name and value in turn
	at     int64    // milliseconds
	value  float64
}

func appendField(b []byte, num protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, num, protowire.BytesType), value)
}

func (s *series) sample() []byte {
	b := protowire.AppendFixed64(protowire.AppendTag(nil, 1, protowire.Fixed64Type), math.Float64bits(s.value))
	return protowire.AppendVarint(protowire.AppendTag(b, 2, protowire.VarintType), uint64(s.at))
}

// remoteWriteV1 is a prometheus.WriteRequest.
func remoteWriteV1(list ...series) (request []byte) {
	for _, s := range list {
		var one []byte
		for i := 0; i < len(s.labels); i += 2 {
			one = appendField(one, 1, appendField(appendField(nil, 1, []byte(s.labels[i])), 2, []byte(s.labels[i+1])))
		}
		request = appendField(request, 1, appendField(one, 2, s.sample()))
	}
	return request
}

// remoteWriteV2 is an io.prometheus.write.v2.Request, with an exemplar and a native histogram in the
// first series.
func remoteWriteV2(list ...series) (request []byte) {
	symbols := []string{""}
	for i, s := range list {
		var refs, one []byte
		for _, text := range s.labels {
			refs = protowire.AppendVarint(refs, uint64(len(symbols)))
			symbols = append(symbols, text)
		}
		one = appendField(appendField(one, 1, refs), 2, s.sample())
		if i == 0 {
			h := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), 7)
			h = protowire.AppendFixed64(protowire.AppendTag(h, 3, protowire.Fixed64Type), math.Float64bits(3.5))
			h = protowire.AppendVarint(protowire.AppendTag(h, 15, protowire.VarintType), uint64(s.at))
			one = appendField(appendField(one, 3, h), 4, s.sample())
		}
		request = appendField(request, 5, one)
	}
	for _, text := range symbols {
		request = appendField(request, 4, []byte(text))
	}
	return request
}

func (n *node) remoteWrite(request []byte, header ...string) reply {
	n.t.Helper()
	if len(header) == 0 {
		header = []string{"Content-Type", "application/x-protobuf"}
	}
	return n.do("POST", "/api/v1/write", bytes.NewReader(s2.EncodeSnappy(nil, request)), append(header, "Content-Encoding", "snappy")...)
}

func TestRemoteWriteBothVersions(t *testing.T) {
	const v2 = "application/x-protobuf;proto=io.prometheus.write.v2.Request"
	up := series{labels: []string{"__name__", "up", "instance", "web1:9100", "job", "node"}, at: 1_766_577_000_000, value: 1}
	load := series{labels: []string{"__name__", "load", "instance", "web1:9100", "job", "node"}, at: 1_766_577_000_000, value: 0.25}
	gone := series{labels: up.labels, at: up.at + 1, value: math.Float64frombits(0x7ff0000000000002)}
	n := start(t, httpapi.Config{})
	if r := n.remoteWrite(remoteWriteV1(up, load, gone)); r.status != 204 {
		t.Errorf("version 1: %d %s", r.status, r.body)
	}
	load.value = 0.5
	load.at++
	r := n.remoteWrite(remoteWriteV2(up, load), "Content-Type", v2)
	if r.status != 204 || r.header.Get("X-Prometheus-Remote-Write-Samples-Written") != "2" || r.header.Get("X-Prometheus-Remote-Write-Histograms-Written") != "1" {
		t.Errorf("version 2: %d %s %v", r.status, r.body, r.header)
	}
	for sensor, want := range map[string]float64{"up{job=node}": 1, "load{job=node}": 0.5, "up_count{job=node}": 7, "up_sum{job=node}": 3.5} {
		if got := n.latest("web1:9100", sensor); got != want {
			t.Errorf("%s is %v, want %v", sensor, got, want)
		}
	}
	text := n.get("/metrics").body
	for _, kind := range []string{"stale", "exemplar", "histogram_buckets"} {
		if !strings.Contains(text, `sluice_api_remote_write_unread_total{kind="`+kind+`"} 1`) {
			t.Errorf("%s is not counted", kind)
		}
	}
	nameless, early := series{labels: []string{"instance", "a"}, at: 5}, up
	early.at = -1
	if p := wantProblem(t, n.remoteWrite(remoteWriteV1(nameless, early, load)), 400, "2 samples", "series 1: missing label __name__", "series 2: up{job=node}: time -1 ms"); p.Detail == "" {
		t.Error("no reason")
	}
}

func TestRemoteWriteCountsExactlyWhatIsWritten(t *testing.T) {
	n := start(t, httpapi.Config{})
	good := series{labels: []string{"__name__", "up", "instance", "a"}, at: 1_766_577_000_000, value: 1}
	nameless, early := series{labels: []string{"instance", "a"}, at: good.at}, series{labels: good.labels, at: -1}
	twice := series{labels: []string{"__name__", "up", "job", "a", "job", "b"}, at: good.at}
	for name, c := range map[string]struct {
		list []series // the first one also has a histogram
		want string   // samples, histograms
	}{
		"two without a name": {[]series{nameless, nameless, good}, "1 0"},
		"time before 1970":   {[]series{early, good}, "1 0"},
		"repeated label":     {[]series{good, twice, twice}, "1 1"},
		"nothing acceptable": {[]series{nameless}, "0 0"},
	} {
		r := n.remoteWrite(remoteWriteV2(c.list...), "Content-Type", "application/x-protobuf;proto=io.prometheus.write.v2.Request")
		if got := r.header.Get("X-Prometheus-Remote-Write-Samples-Written") + " " + r.header.Get("X-Prometheus-Remote-Write-Histograms-Written"); r.status != 400 || got != c.want {
			t.Errorf("%s: %d, written %s, want 400 and %s", name, r.status, got, c.want)
		}
	}
	n.cluster.Inject(testnode.Faults{Publish: func(_ *telemetry.Publish, done func(telemetry.Result)) bool {
		done(telemetry.Result{Quarantined: 1})
		return true
	}})
	load := series{labels: []string{"__name__", "load", "instance", "a"}, at: good.at}
	if r := n.remoteWrite(remoteWriteV1(good, load)); r.header.Get("X-Prometheus-Remote-Write-Samples-Written") != "0" {
		t.Errorf("two samples in one quarantined message: %d %v", r.status, r.header)
	}
}

func TestRemoteWriteRefusesOtherBodies(t *testing.T) {
	n := start(t, httpapi.Config{})
	wantProblem(t, n.remoteWrite(nil, "Content-Type", "application/json"), 415, "application/x-protobuf")
	wantProblem(t, n.remoteWrite(nil, "Content-Type", "application/x-protobuf;proto=io.prometheus.write.v3.Request"), 415, "v2.Request")
	wantProblem(t, n.remoteWrite(nil, "Content-Type", "application/x-protobuf;proto=io.prometheus.write.v2.Request;mode=stateful"), 415, "mode")
	wantProblem(t, n.do("POST", "/api/v1/write", strings.NewReader("x"), "Content-Type", "application/x-protobuf", "Content-Encoding", "gzip"), 415, "snappy")
	wantProblem(t, n.do("POST", "/api/v1/write", strings.NewReader("\x05no snappy"), "Content-Type", "application/x-protobuf"), 400, "decompress")
	wantProblem(t, n.remoteWrite([]byte("no protobuf")), 400, "protobuf")
}
