package api_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/parquet-go/parquet-go"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/query"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/node/simhost"
	"github.com/sluice-iot/sluice/internal/testing/testnode"
	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestExportHasAttributesInBothFormats(t *testing.T) {
	n := start(t, httpapi.Config{})
	n.cluster.InsertSeries("d", "s", 1e6, 2.5, "=on", testnode.Bad(0))
	n.cluster.InsertSeries("e", "t", 1e6, 7.0)
	n.setAttributes("d", map[string]string{"site": "=a,b", "Time": "-57"})
	n.setAttributes("e", map[string]string{"model": "m1"})
	n.wantBody("/api/v1/export", "device_id,time,sensor,value,score,quality,attributes.Time,model,site\n"+
		`d,1,s,2.5,0,4,-57,,"'=a,b"`+"\ne,1,t,7,0,4,,m1,")
	n.wantBody("/api/v1/export?devices=d&attributes=&include=text&from=@2", "device_id,time,sensor,value,score,quality,text,status\nd,2,s,,0,32,'=on,")
	n.wantBody("/api/v1/export?sensor=none&attributes=model", "device_id,time,sensor,value,score,quality,model")
	wantProblem(t, n.get("/api/v1/export?devices=d,x"), 404, "x")
	wantProblem(t, n.get("/api/v1/export?attributes=site,stie"), 400, "stie")
	wantProblem(t, n.get("/api/v1/export?format=xlsx"), 400, "parquet")

	file := []byte(n.get("/api/v1/export?format=parquet&include=text,bad&attributes=site").body)
	rows := make([]parquet.Row, 5)
	count, _ := parquet.NewReader(bytes.NewReader(file)).ReadRows(rows)
	const want = "[[d 1000000 s 2.5 0 4 <null> <null> =a,b] [d 2000000 s <null> 0 32 =on <null> =a,b] [d 3000000 s 0 0 16 <null> bad =a,b] [e 1000000 t 7 0 4 <null> <null> <null>]]"
	if got := fmt.Sprintf("%s", rows[:count]); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestExportIsCompleteOrAborted(t *testing.T) {
	shards := &failingExports{}
	failure := &shards.failure
	watch := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			shards.responding.Store(false)
			next.ServeHTTP(watchedResponse{w, &shards.responding}, r)
		})
	}
	n := start(t, httpapi.Config{Middleware: watch}, func(api *simhost.API) {
		shards.Shards = api.Query.Shards
		api.Query.Shards = shards
	})
	total := 0
	for i := range 40 {
		points := make([]store.Point, map[int]int{20: v1.ReadingsLimitMax / 16, 21: v1.ReadingsLimitMax + 9000}[i]+i%2)
		for j := range points {
			points[j] = store.Point{Time: int64(j), Sensor: "s", Value: float64(j)}
		}
		total += n.cluster.Insert(fmt.Sprintf("d%02d", i), points...)
	}

	failure.Store(new(fmt.Errorf("no leader: %w", store.ErrUnavailable)))
	lines := strings.Split(strings.TrimSpace(n.get("/api/v1/export").body), "\n")[1:]
	for i := 1; i < len(lines); i++ {
		if lines[i] <= lines[i-1] {
			t.Fatalf("%q follows %q", lines[i], lines[i-1])
		}
	}
	if len(lines) != total || failure.Load() != nil {
		t.Errorf("got %d rows across a failover, want %d", len(lines), total)
	}

	failure.Store(new(errors.New("damaged file")))
	res, err := n.http.Get(n.url + "/api/v1/export")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if _, err := io.Copy(io.Discard, res.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("an incomplete export ended with %v", err)
	}
}

// failingExports ends a stream with an error once the response has begun.
type failingExports struct {
	query.Shards
	failure    atomic.Pointer[error]
	responding atomic.Bool
}

func (f *failingExports) OpenExport(ctx context.Context, id telemetry.ShardID, request []byte) (*stream.Reader, error) {
	source, err := f.Shards.OpenExport(ctx, id, request)
	if err != nil {
		return nil, err
	}
	return stream.NewReader(&relay{source: source, fail: func(int) error {
		if f.responding.Load() {
			if err := f.failure.Swap(nil); err != nil {
				return *err
			}
		}
		return nil
	}}, wire.AppendUint(nil, 1))
}

// relay passes on one frame for each poll, unless fail returns an error.
type relay struct {
	source *stream.Reader
	fail   func(frames int) error
	frames int
}

func (r *relay) Poll(ctx context.Context, _ uint64) ([]byte, error) {
	if err := r.fail(r.frames); err != nil {
		r.source.Close()
		return nil, err
	}
	r.frames++
	frame, err := r.source.Next(ctx)
	if errors.Is(err, io.EOF) {
		return wire.AppendUint(nil, 0), nil
	}
	return wire.AppendString(wire.AppendUint(nil, 1), frame), err
}

func (r *relay) Cancel(uint64) { r.source.Close() }

// lossyExports loses each stream after one frame.
type lossyExports struct{ query.Shards }

func (l lossyExports) OpenExport(ctx context.Context, id telemetry.ShardID, request []byte) (*stream.Reader, error) {
	source, err := l.Shards.OpenExport(ctx, id, request)
	if err != nil {
		return nil, err
	}
	return stream.NewReader(&relay{source: source, fail: func(frames int) error {
		if frames > 0 {
			return store.ErrUnavailable
		}
		return nil
	}}, wire.AppendUint(nil, 1))
}

func TestExportResumesLostStreams(t *testing.T) {
	n := start(t, httpapi.Config{}, func(b *simhost.API) { b.Query.Shards = lossyExports{b.Query.Shards} })
	n.cluster.InsertSeries("d", "s", 1e6, 2.5)
	n.cluster.InsertSeries("e", "t", 1e6, 7.0)
	n.wantBody("/api/v1/export?devices=d,e&attributes=", "device_id,time,sensor,value,score,quality\nd,1,s,2.5,0,4\ne,1,t,7,0,4")
}

type watchedResponse struct {
	http.ResponseWriter
	written *atomic.Bool
}

func (w watchedResponse) Write(b []byte) (int, error) {
	w.written.Store(true)
	return w.ResponseWriter.Write(b)
}
