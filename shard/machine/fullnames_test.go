package machine

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/protocol/stamp"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/influx"
	"github.com/sluice-iot/sluice/telemetry/remotewrite"
	"github.com/sluice-iot/sluice/telemetry/series"
)

// longSeries returns payloads for the device d with 300 series each, whose label zone does not fit into a sensor name.
func longSeries(t *testing.T, metric string, seconds int64) (payloads [][]byte) {
	field := func(b []byte, n protowire.Number, value string) []byte {
		return protowire.AppendString(protowire.AppendTag(b, n, protowire.BytesType), value)
	}
	var lines string
	var request []byte
	path, rule := strings.Repeat("ä", 100), series.Rule{Device: "d"}
	for i := range 300 {
		lines += fmt.Sprintf("%s,path=%s,zone=%d a=1,b=2 %d\n", metric, path, i, seconds*1e9)
		var one []byte
		for _, label := range [][2]string{{"__name__", metric}, {"path", path}, {"zone", fmt.Sprint(i)}} {
			one = field(one, 1, string(field(field(nil, 1, label[0]), 2, label[1])))
		}
		sample := protowire.AppendVarint(protowire.AppendTag(nil, 2, protowire.VarintType), uint64(seconds*1000))
		request = field(request, 1, string(field(one, 2, string(sample))))
	}
	for _, next := range []func([]byte) ([]byte, int, error){
		influx.NewReader(strings.NewReader(lines), rule, influx.Nanosecond).Next,
		remotewrite.NewReader(request, remotewrite.V1, rule).Next,
	} {
		for payload, _, err := next(nil); err == nil; payload, _, err = next(nil) {
			payloads = append(payloads, payload)
		}
	}
	if len(payloads) < 2 {
		t.Fatalf("got %d payloads, want some of each protocol", len(payloads))
	}
	return payloads
}

func TestShortenedSeriesKeepTheirLabels(t *testing.T) {
	for _, metric := range []string{"env", strings.Repeat("m", 140)} {
		r := newRigAt(t, feature.Safeguards-1)
		for i, zones := range []int{0, 300} {
			level := uint32(feature.Safeguards - 1 + i)
			r.entry(FeatureEntry(level))
			for _, payload := range longSeries(t, metric, epoch2026/second-int64(i)) {
				messages, _ := telemetry.NewScanner().Parse("", payload, epoch2026, nil)
				(&stamp.Stamper{Agent: level < feature.Safeguards}).Stamp(&telemetry.Publish{}, messages)
				r.block(messages...)
			}
			restored := restoreMachine(t, r.snapshotBytes())
			for _, name := range []string{metric, metric + ".a", metric + ".b"} {
				page, err := pushdown.List(t.Context(), pushdown.Shard{Inventory: restored}, &pushdown.ListRequest{
					Kind: pushdown.ListLabelValues, Label: "zone", Since: math.MinInt64,
					Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", name)},
				})
				if err != nil || len(page.Strings) != zones {
					t.Errorf("level %d, %s: got %d zones, %v, want %d", level, name, len(page.Strings), err, zones)
				}
			}
			if d := restored.FindDevice(nil, "d")[0]; len(d.Attributes) > 0 || len(d.Sensors) != 900 {
				t.Errorf("level %d: got %d attributes and %d sensors, want 0 and 900", level, len(d.Attributes), len(d.Sensors))
			}
		}
		if r.remove(epoch2026+second, true, "d"); !r.readings.FullNames.Empty() {
			t.Error("the names outlived their device")
		}
	}
}
