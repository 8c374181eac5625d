package export

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// cluster has devices with the attribute site and the changing state mode.
type cluster struct {
	stream.Server
	points map[string][]store.Point
	shards uint32
	down   bool
}

type shard struct {
	scan.Source
	ids []string
}

func (s shard) Select([]string, string, int64) ([]string, error) { return s.ids, nil }

func (shard) EachAttribute(ids []string, visit func(int, string, string, bool)) {
	for i, id := range ids {
		visit(i, "site", "site-"+id, false)
		visit(i, "mode", "current", true)
	}
}

func (c *cluster) WithShards(_ context.Context, query func(uint32) error) error {
	return query(c.shards)
}

func (c *cluster) Poll(ctx context.Context, id uint64) ([]byte, error) {
	if c.down {
		return nil, store.ErrUnavailable
	}
	return c.Server.Poll(ctx, id)
}

func (c *cluster) read(_ context.Context, q store.Query) (out []store.Point, _ error) {
	for _, p := range c.points[q.Device] {
		if len(out) < q.Limit && q.Matches(&p) {
			out = append(out, p)
		}
	}
	return out, nil
}

func (c *cluster) open(ctx context.Context, id telemetry.ShardID, body []byte, serve func(context.Context, Shard, []byte, func([]byte) error) error) (*stream.Reader, error) {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(c.points)), func(d string) bool { return telemetry.ShardOf(d, c.shards) != id })
	response, err := c.Open(ctx, func(ctx context.Context, w *stream.Writer) error {
		return serve(ctx, shard{devicescan.Source(c.read), ids}, body, w.Write)
	})
	if err != nil {
		return nil, err
	}
	return stream.NewReader(c, response)
}

func (c *cluster) OpenExport(ctx context.Context, id telemetry.ShardID, body []byte) (*stream.Reader, error) {
	return c.open(ctx, id, body, Serve)
}

func (c *cluster) OpenAttributeNames(ctx context.Context, id telemetry.ShardID, body []byte) (*stream.Reader, error) {
	return c.open(ctx, id, body, ServeNames)
}

func mode(time, received int64, text string) store.Point {
	return store.Point{Time: time, Received: received, Sensor: telemetry.Key{Sensor: "mode", IsText: true, Text: text}.String(), Value: 1}
}

func TestRowsHaveTheStateOfTheirTime(t *testing.T) {
	at := func(time int64) store.Point { return store.Point{Time: time, Sensor: "t"} }
	c := &cluster{shards: 2, points: map[string][]store.Point{
		"a": {mode(-1e12, 0, "off"), at(1), mode(2, 0, "defrost"), at(2), at(3), mode(4, 6, "cool"), mode(4, 5, "off"), at(4)},
		"b": {at(1), mode(2, 0, "cool"), at(3)},
	}}
	defer c.Close()
	r := Reader{Cluster: c, Request: Request{Attributes: []string{"mode"}, Readings: scan.Request{To: math.MaxInt64, Sensors: scan.Sensors{Names: []string{"t"}}}}}
	got := ""
	err := r.Read(t.Context(), func(id string, attributes map[string]string, points []store.Point) error {
		for _, p := range points {
			got += fmt.Sprintf("%s%d=%s%s ", id, p.Time, attributes["mode"], attributes["site"])
		}
		return nil
	})
	if want := "a1=off a2=defrost a3=defrost a4=cool b1= b3=cool "; got != want || err != nil {
		t.Errorf("got %q, want %q: %v", got, want, err)
	}
}

func TestAnExportContinuesWithinADeviceAfterAResize(t *testing.T) {
	c, total := &cluster{shards: 1, points: map[string][]store.Point{}}, 0
	defer c.Close()
	for i := range 700 {
		points := []store.Point{mode(0, 0, "on")}
		for time := range int64(map[int]int{400: 90_000}[i] + i%3) {
			points = append(points, store.Point{Time: time, Sensor: "t"})
			total++
		}
		c.points[fmt.Sprintf("d%03d", i)] = points
	}
	r := Reader{Cluster: c, Request: Request{AllAttributes: true, Readings: scan.Request{To: math.MaxInt64}}}
	var last Position
	write := func(id string, attributes map[string]string, points []store.Point) error {
		if id < last.Device || id == last.Device && points[0].Time != last.Time+1 || attributes["site"] != "site-"+id || attributes["mode"] != "on" {
			t.Fatalf("%s at %d with %v follows %v", id, points[0].Time, attributes, last)
		}
		last, total = Position{id, points[len(points)-1].Time}, total-len(points)
		c.down = id == "d400" && c.shards == 1
		return nil
	}
	if err := r.Read(t.Context(), write); !errors.Is(err, store.ErrUnavailable) || last.Device != "d400" || last.Time > 80_000 {
		t.Fatalf("the first part ends at %v: %v", last, err)
	}
	c.shards, c.down = 5, false
	if err := r.Read(t.Context(), write); err != nil || total != 0 {
		t.Errorf("%d rows are missing: %v", total, err)
	}
	names := map[string]int{}
	err := r.EachAttributeName(t.Context(), func(list []string, devices int) { names[fmt.Sprint(list)] += devices })
	if err != nil || !maps.Equal(names, map[string]int{"[site mode]": 700}) {
		t.Errorf("attribute names: %v, %v", names, err)
	}
}

// slowCluster searches for a minute before each shard finds its first row.
type slowCluster struct{ *cluster }

func (c slowCluster) OpenExport(ctx context.Context, id telemetry.ShardID, body []byte) (*stream.Reader, error) {
	return c.open(ctx, id, body, func(ctx context.Context, s Shard, body []byte, write func([]byte) error) error {
		time.Sleep(time.Minute)
		return Serve(ctx, s, body, write)
	})
}

func TestNoStreamExpiresWhileShardsSearchForTheirFirstRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{shards: 200, points: map[string][]store.Point{"a": {{Sensor: "t"}}, "b": {{Sensor: "t"}}}}
		defer c.Close()
		r := Reader{Cluster: slowCluster{c}, Request: Request{Readings: scan.Request{To: math.MaxInt64}}}
		got := ""
		err := r.Read(t.Context(), func(id string, _ map[string]string, _ []store.Point) error {
			got += id
			return nil
		})
		if got != "ab" || err != nil {
			t.Errorf("exported the devices %q: %v", got, err)
		}
	})
}

func TestAChangedStateStaysAColumn(t *testing.T) {
	c := &cluster{shards: 1, points: map[string][]store.Point{"a": nil}}
	defer c.Close()
	const want = "[site mode]"
	for _, named := range [][]string{nil, {"mode"}} {
		r := Reader{Cluster: c, Request: Request{Attributes: named, Readings: scan.Request{Include: telemetry.QualityText}}}
		got := ""
		if err := r.EachAttributeName(t.Context(), func(names []string, _ int) { got += fmt.Sprint(names) }); err != nil || got != want {
			t.Errorf("with %v named: got %s, want %s: %v", named, got, want, err)
		}
	}
}

func TestAnExportByIDHasNoColumnForAChangedState(t *testing.T) {
	c := &cluster{shards: 1, points: map[string][]store.Point{"a": nil}}
	defer c.Close()
	r := Reader{Cluster: c, Request: Request{IDs: []string{"a"}, Readings: scan.Request{Include: telemetry.QualityText}}}
	got := ""
	if err := r.EachAttributeName(t.Context(), func(names []string, _ int) { got += fmt.Sprint(names) }); err != nil || got != "[site]" {
		t.Errorf("columns are %s, %v; want [site]", got, err)
	}
}
