package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// jaegerTrace is a trace as the pages of Jaeger get it.
type jaegerTrace struct {
	TraceID string
	Spans   []struct {
		OperationName, SpanID string
		References            []struct{ SpanID string }
		Duration              int64
	}
}

// startJaeger runs one on loopback, and returns the URLs of its OTLP receiver and of its pages.
func startJaeger(t *testing.T, program string) (collector, pages string) {
	port, err := devcluster.FreePorts(7)
	if err != nil {
		t.Fatal(err)
	}
	at := func(i int) string { return fmt.Sprint("127.0.0.1:", port+i) }
	cmd := exec.Command(program)
	for i, server := range []string{"collector.otlp.http", "query.http-server", "collector.otlp.grpc", "collector.grpc-server", "collector.http-server", "query.grpc-server", "admin.http"} {
		cmd.Args = append(cmd.Args, "--"+server+".host-port="+at(i))
	}
	cmd.Env = []string{"OTEL_TRACES_SAMPLER=always_off", "OTEL_EXPORTER_OTLP_ENDPOINT=http://" + at(2)} // of its own traces
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		if _ = cmd.Wait(); t.Failed() {
			t.Logf("Jaeger:\n%s", &log)
		}
	})
	testenv.Eventually(t, "Jaeger", func() bool { return askJaeger("http://"+at(1)+"/api/services", new([]string)) })
	return "http://" + at(0), "http://" + at(1)
}

func askJaeger(address string, data any) bool {
	res, err := http.Get(address)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	return res.StatusCode == http.StatusOK && json.NewDecoder(res.Body).Decode(&struct{ Data any }{data}) == nil
}

func TestJaegerShowsTheStepsOfMessages(t *testing.T) {
	program := os.Getenv("JAEGER")
	if program == "" {
		t.Skip("make test-jaeger runs it")
	}
	collector, pages := startJaeger(t, program)
	nodes := testcluster.Start(t, func(o *devcluster.Options) {
		o.Shards, o.FlushInterval, o.Environ = 2, time.Second, []string{"SLUICE_TRACE_ENDPOINT=" + collector, "SLUICE_TRACE_SAMPLE=1"}
	}).Nodes()
	device := dialMQTT(t, nodes[0], mqttOptions{id: "pump", clean: true})
	publishTraced(t, device, "devices/pump/telemetry", `{"sensors":{"t":1}}`, 0)
	publishTraced(t, device, "devices/pump/telemetry", "no JSON", 0)
	publishTraced(t, device, "devices/fan/telemetry", `{"sensors":{"t":1}}`, 1)
	if err := postTraced(t.Context(), nodes[1], `{"device_id":"fan","sensors":{"t":2}}`, 2); err != nil {
		t.Fatal(err)
	}
	search := func(tags string) string { return "/api/traces?service=sluice&tags=" + url.QueryEscape(tags) }
	for _, c := range []struct {
		path, parent string
		steps        []string
	}{
		{search(`{"device":"pump","outcome":"applied","node":"n0"}`), "", allSteps},
		{search(`{"device":"pump","error":"true"}`), "", allSteps[:4]},
		{"/api/traces/" + traceID(1), callerSpan, allSteps},
		{"/api/traces/" + traceID(2), callerSpan, allSteps},
	} {
		var found []jaegerTrace
		testenv.Eventually(t, c.path, func() bool {
			return askJaeger(pages+c.path, &found) && len(found) == 1 && len(found[0].Spans) == len(c.steps)
		})
		ids, parents := map[string]string{}, map[string]string{}
		for _, s := range found[0].Spans {
			if ids[s.OperationName] = s.SpanID; len(s.References) > 0 {
				parents[s.OperationName] = s.References[0].SpanID
			}
			t.Logf("trace %s: %-7s %7d us", found[0].TraceID, s.OperationName, s.Duration)
		}
		if parents["publish"] != c.parent || slices.ContainsFunc(c.steps[1:], func(step string) bool { return parents[step] != ids["publish"] }) {
			t.Errorf("%s: %+v", c.path, found)
		}
	}
}
