package api_test

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestConcurrentBucketQueriesWithTinyStepsAreBounded(t *testing.T) {
	testenv.UnderMemoryCap(t, 200, func() {
		parallel.Store(t, true)
		n := start(t, httpapi.Config{})
		for i := range 60 {
			n.cluster.InsertSeries(fmt.Sprint("d", i), "s", 1e6, 1.0)
		}
		states := "twa"
		for i := range 31 {
			states += fmt.Sprint(",duration:", i)
		}
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				wantProblem(t, n.get("/api/v1/readings?devices=d0&step=1ms&from=@1&to=@490&agg="+states), 400, "MiB of memory")
			})
		}
		wg.Wait()
		wantProblem(t, n.get("/api/v1/devices/d0/readings?step=1ms&from=@1&to=@490&fill=0&agg=twa"), 400, "MiB of memory")
		wantProblem(t, n.get("/api/v1/readings?devices=d7&step=1ms&from=@1&fill=0"), 400, "device d7")
		for _, combined := range []string{"top=1", "by=sensor"} { // within the limit only if finished devices no longer count
			if r := n.get("/api/v1/readings?step=1ms&from=@1&to=@4&limit=1&agg=" + states + "&" + combined); r.status != 200 {
				t.Errorf("%s: status %d, %s", combined, r.status, r.body)
			}
		}
	})
}

func TestExportCollectsRareAttributesInOneColumn(t *testing.T) {
	n := start(t, httpapi.Config{})
	n.cluster.InsertSeries("chatty", "s", 1e6, 1.0)
	n.cluster.InsertSeries("good", "s", 1e6, 1.0)
	n.setAttributes("good", map[string]string{"site": "oslo"})
	for _, device := range []string{"chatty", "chattier"} { // a device has at most 256
		attributes := map[string]string{"site": "oslo"}
		for i := range 150 {
			attributes[fmt.Sprint(device, "_job_", i)] = "done"
		}
		n.setAttributes(device, attributes)
	}
	rows, err := csv.NewReader(strings.NewReader(n.get("/api/v1/export").body)).ReadAll()
	if err != nil || len(rows) != 3 {
		t.Fatalf("got %q, %v", rows, err)
	}
	if !slices.Equal(rows[0][6:], []string{"site", "other_attributes"}) || !slices.Equal(rows[2][6:], []string{"oslo", ""}) {
		t.Errorf("got the columns %q and the row %q", rows[0], rows[2])
	}
	var others map[string]string
	if err := json.Unmarshal([]byte(rows[1][7]), &others); err != nil || len(others) != 150 {
		t.Errorf("got %d other attributes, %v, want 150", len(others), err)
	}
	wantProblem(t, n.get("/api/v1/export?attributes="+strings.Repeat("site,", 10_000)), 400, "maximum is 256")
}

func TestParquetExportHasPlainTimes(t *testing.T) {
	n := start(t, httpapi.Config{})
	n.cluster.InsertSeries("d", "s", 1e6, 1.0, 2.0)
	body := bytes.NewReader([]byte(n.get("/api/v1/export?format=parquet").body))
	file, err := parquet.OpenFile(body, body.Size())
	if err != nil {
		t.Fatal(err)
	}
	if got := file.Metadata().RowGroups[0].Columns[1].MetaData.Encoding; !slices.Equal(got, []format.Encoding{format.Plain}) {
		t.Errorf("times are encoded as %v", got)
	}
}
