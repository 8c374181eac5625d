package ingest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	oneSecond  = int64(1_000_000)
	receivedAt = 1_769_180_400 * oneSecond
)

// publishInTurn sends the publishes of device d a minute apart. It returns the times of the rows and the last result.
func publishInTurn(t *testing.T, pubs ...telemetry.Publish) (times []int64, last telemetry.Result) {
	t.Helper()
	n := newNetwork(3, func() fate { return pass })
	p := open(t, n, func(*Config) {})
	defer p.Close()
	for i, pub := range pubs {
		pub.Device, pub.Topic, pub.QoS, pub.PacketID = "d", "devices/d/telemetry", 1, 1
		pub.Received = receivedAt + int64(i)*60*oneSecond
		done := make(chan telemetry.Result, 1)
		p.Publish(&pub, func(r telemetry.Result) { done <- r })
		last = <-done
	}
	return n.stored(t)["d"], last
}

func withUptimes(seconds ...int) telemetry.Publish {
	var objects []string
	for _, s := range seconds {
		objects = append(objects, fmt.Sprintf(`{"timestamp":%d,"sensors":{"t":21}}`, s))
	}
	return telemetry.Publish{Client: "d", Payload: []byte("[" + strings.Join(objects, ",") + "]")}
}

func TestTimesNear1970(t *testing.T) {
	redelivered, imported := withUptimes(5, 15), withUptimes(5)
	redelivered.Dup, imported.Client = true, telemetry.ImportClientPrefix+"0123456789ab-0"
	for name, c := range map[string]struct {
		pubs []telemetry.Publish
		want []int64
	}{
		"two boots":           {[]telemetry.Publish{withUptimes(5), withUptimes(5)}, []int64{receivedAt, receivedAt + 60*oneSecond}},
		"redelivered batch":   {[]telemetry.Publish{withUptimes(5, 15), redelivered}, []int64{receivedAt - 10*oneSecond, receivedAt}},
		"reboots in a batch":  {[]telemetry.Publish{withUptimes(900, 5, 5)}, []int64{receivedAt - 2, receivedAt - 1, receivedAt}},
		"milliseconds":        {[]telemetry.Publish{withUptimes(1000, 3601000)}, []int64{receivedAt - 1, receivedAt}},
		"released importer":   {[]telemetry.Publish{imported}, []int64{5 * oneSecond}},
		"declared as history": {[]telemetry.Publish{{Payload: []byte(`{"timestamp":5,"backfill":true,"sensors":{"t":21}}`)}}, []int64{5 * oneSecond}},
	} {
		if got, _ := publishInTurn(t, c.pubs...); !slices.Equal(got, c.want) {
			t.Errorf("%s: rows at %v, want %v", name, got, c.want)
		}
	}
}

func TestMarkedReadingsAreStored(t *testing.T) {
	pub := telemetry.Publish{Payload: []byte(`{"sensors":{"t":21,"flow":0,"state":"RUN"},"quality":{"flow":"bad"}}`)}
	if rows, r := publishInTurn(t, pub); len(rows) != 3 || r.Note != "" {
		t.Errorf("%d rows, warning %q; want 3 and none", len(rows), r.Note)
	}
}
