package server_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/parquet-go/parquet-go"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/internal/testing/apitest"
	"github.com/sluice-iot/sluice/store"
)

// exportReader gives device d attributes with awkward names and values, and can fail a query.
type exportReader struct {
	server.Reader
	fail func(q store.Query) error
}

func (r exportReader) Devices(ctx context.Context, q server.DeviceQuery) ([]v1.Device, error) {
	found, err := r.Reader.Devices(ctx, q)
	for i := range found {
		if found[i].ID == "d" {
			found[i].Attributes = map[string]string{"site": "=a,b", "Time": "-57"}
		}
	}
	return found, err
}

func (r exportReader) Readings(ctx context.Context, q store.Query) ([]store.Point, error) {
	if r.fail != nil {
		if err := r.fail(q); err != nil {
			return nil, err
		}
	}
	return r.Reader.Readings(ctx, q)
}

func startExport(t *testing.T, fail func(store.Query) error) *node {
	return start(t, server.Config{}, func(b *server.Backend) { apitest.SetReader(b, exportReader{b.Reader, fail}) })
}

func TestExportHasAttributesInBothFormats(t *testing.T) {
	n := startExport(t, nil)
	n.cluster.InsertSeries("d", "s", 1e6, 2.5, "=on", apitest.Bad(0))
	n.cluster.InsertSeries("e", "t", 1e6, 7.0)
	n.wantBody("/api/v1/export", "device_id,time,sensor,value,score,quality,attributes.Time,model,site\n"+
		`d,1,s,2.5,0,0,-57,,"'=a,b"`+"\ne,1,t,7,0,0,,m1,")
	n.wantBody("/api/v1/export?devices=d&attributes=&include=text&from=@2", "device_id,time,sensor,value,score,quality,text,status\nd,2,s,,0,32,'=on,")
	n.wantBody("/api/v1/export?sensor=none&attributes=model", "device_id,time,sensor,value,score,quality,model")
	wantProblem(t, n.get("/api/v1/export?devices=d,x"), 404, "x")
	wantProblem(t, n.get("/api/v1/export?attributes=site,stie"), 400, "stie")
	wantProblem(t, n.get("/api/v1/export?format=xlsx"), 400, "parquet")

	file := []byte(n.get("/api/v1/export?format=parquet&include=text,bad&attributes=site").body)
	rows := make([]parquet.Row, 5)
	count, _ := parquet.NewReader(bytes.NewReader(file)).ReadRows(rows)
	const want = "[[d 1000000 s 2.5 0 0 <null> <null> =a,b] [d 2000000 s <null> 0 32 =on <null> =a,b] [d 3000000 s 0 0 16 <null> bad =a,b] [e 1000000 t 7 0 0 <null> <null> <null>]]"
	if got := fmt.Sprintf("%s", rows[:count]); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestExportIsCompleteOrAborted(t *testing.T) {
	var failure atomic.Pointer[error] // of the next query that continues a device
	n := startExport(t, func(q store.Query) error {
		if q.After != nil || q.From > v1.ReadingsLimitMax/2 {
			if err := failure.Swap(nil); err != nil {
				return *err
			}
		}
		return nil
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
