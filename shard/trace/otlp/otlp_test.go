package otlp

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

func applied() *trace.Span {
	now := time.Now().UnixMicro()
	return &trace.Span{
		Trace: [16]byte{1}, Sampled: true, Client: "c\xff", Topic: "devices/d/telemetry", Device: "d", Received: now, Ended: now + 900, Result: telemetry.Result{Applied: 1},
		Parts: []*trace.Part{{Device: "d", Outcome: telemetry.Applied, Answer: trace.Answer{Shard: 3, Index: 7, Sealed: now + 100, Answered: now + 800, Took: 50 * time.Microsecond}}},
	}
}

func exporter(t testing.TB, log io.Writer, collector http.HandlerFunc) *Exporter {
	server := httptest.NewServer(collector)
	t.Cleanup(server.Close)
	return New(slog.New(slog.NewTextHandler(log, nil)), prometheus.NewRegistry(), Config{Endpoint: server.URL + "?key=hush", Headers: []string{"Authorization=Bearer a=b"}, Node: "n0", Zone: "a"})
}

func TestStepsFollowEachOtherAndTheFlushComesWhenItHappens(t *testing.T) {
	var got []*tracepb.Span
	e := exporter(t, io.Discard, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var data tracepb.TracesData
		if err := proto.Unmarshal(body, &data); err != nil || r.URL.Path != "/v1/traces" || r.Header.Get("Authorization") != "Bearer a=b" {
			t.Errorf("%s with %v: %v", r.URL, r.Header, err)
		}
		got = append(got, data.ResourceSpans[0].ScopeSpans[0].Spans...)
	})
	s := applied()
	e.Export(s)
	e.sendQueue(t.Context())
	var flushes []trace.Flush
	for _, to := range [][]uint64{{6}, {7, 8}} {
		for _, index := range to {
			flushes = append(flushes, trace.Flush{Stored: telemetry.Watermarks{To: [2]uint64{index, index}}, At: s.Received + 1000*int64(index)})
		}
		e.sendFlushes(t.Context(), func(context.Context, []telemetry.ShardID) map[telemetry.ShardID][]trace.Flush {
			return map[telemetry.ShardID][]trace.Flush{3: flushes}
		})
		e.send(t.Context())
	}
	want := []struct {
		name     string
		from, to int64
	}{{"publish", 0, 900}, {"gather", 0, 100}, {"commit", 100, 750}, {"score", 750, 800}, {"flush", 800, 7000}}
	if len(got) != len(want) || len(e.unflushed) != 0 {
		t.Fatalf("%d wait, and sent are %v", len(e.unflushed), got)
	}
	for i, w := range want {
		g := got[i]
		if g.Name != w.name || int64(g.StartTimeUnixNano)/1000-s.Received != w.from || int64(g.EndTimeUnixNano)/1000-s.Received != w.to || i > 0 && !bytes.Equal(g.ParentSpanId, got[0].SpanId) {
			t.Errorf("got %v, want %+v", g, w)
		}
		for _, a := range g.Attributes {
			if !slices.Contains(obs.Keys, a.Key) {
				t.Errorf("%s has %q, which is no key of the logs", g.Name, a.Key)
			}
		}
	}
}

func TestWhatACollectorDoesNotTakeIsCountedAndSaid(t *testing.T) {
	var tries atomic.Int32
	for name, c := range map[string]struct {
		collector http.HandlerFunc
		failed    float64
		said      string
	}{
		"wrong token": {func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }, 4, "401"},
		"web page":    {func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>") }, 4, "not a collector"},
		"redirect":    {func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/login", http.StatusFound) }, 4, "302"},
		"no HTTP":     {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, 4, "4318"},
		"some":        {func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("\x0a\x07\x08\x01\x12\x03old")) }, 1, "old"},
		"busy once": {func(w http.ResponseWriter, _ *http.Request) {
			if tries.Add(1) == 1 {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}, 0, ""},
	} {
		var log bytes.Buffer
		e := exporter(t, &log, c.collector)
		e.Export(applied())
		e.sendQueue(t.Context())
		e.send(t.Context())
		if failed, sent := testutil.ToFloat64(e.failed), testutil.ToFloat64(e.sent); failed != c.failed || sent != 4-c.failed || !strings.Contains(log.String(), c.said) || strings.Contains(log.String(), "hush") {
			t.Errorf("%s: %v failed, %v sent, and the log says %q", name, failed, sent, &log)
		}
	}
}

func TestCollectorThatHangsStopsNeitherPublishesNorTheNode(t *testing.T) {
	asked, release := make(chan struct{}, 16), make(chan struct{})
	e := exporter(t, io.Discard, func(http.ResponseWriter, *http.Request) {
		asked <- struct{}{}
		<-release
	})
	defer close(release)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		e.Run(ctx, func(context.Context, []telemetry.ShardID) map[telemetry.ShardID][]trace.Flush { return nil })
	}()
	s := applied()
	e.Export(s)
	<-asked
	for range queuedMax {
		e.Export(s)
	}
	cancel()
	<-done
	if dropped := testutil.ToFloat64(e.dropped); dropped == 0 || testutil.ToFloat64(e.failed) == 0 || testutil.ToFloat64(e.sent) != 0 || len(e.unflushed) > unflushedMax {
		t.Errorf("%v dropped, %v failed, %d wait", dropped, testutil.ToFloat64(e.failed), len(e.unflushed))
	}
}

func TestAnyAnswerCanBeRead(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		answer := rapid.SliceOf(rapid.ByteMax(0x1f)).Draw(t, "answer")
		if got := field(answer, 1); !bytes.Contains(answer, got) {
			t.Fatalf("%x has %x", answer, got)
		}
	})
}

// BenchmarkSampledPublish is all that a node spends on one, the request and the reading end included.
func BenchmarkSampledPublish(b *testing.B) {
	e := exporter(b, io.Discard, func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) })
	stored := map[telemetry.ShardID][]trace.Flush{3: {{Stored: telemetry.Watermarks{To: [2]uint64{7, 7}}}}}
	b.ReportAllocs()
	for n := 1; b.Loop(); n++ {
		if e.Export(applied()); n%400 == 0 {
			e.sendQueue(b.Context())
			e.sendFlushes(b.Context(), func(context.Context, []telemetry.ShardID) map[telemetry.ShardID][]trace.Flush { return stored })
			e.send(b.Context())
		}
	}
}
