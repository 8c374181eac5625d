package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

func TestDeclaringASensorCorrectsPastTotals(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) { declareSensor(t, "embedded") })
}

func TestDeclaringASensorCorrectsPastTotalsWithADatabase(t *testing.T) {
	t.Parallel()
	declareSensor(t, "postgres")
}

func declareSensor(t *testing.T, store string) {
	c := testcluster.Start(t, withShards(2), func(o *devcluster.Options) {
		o.FlushInterval = 300 * time.Millisecond
		if store == "postgres" {
			o.Database = pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
		}
	})
	var lines strings.Builder
	for i, value := range []int{0, 390, 0, 397, -1, 0, 404} {
		for _, model := range []string{"daily", "other"} {
			fmt.Fprintf(&lines, `{"device_id":%q,"timestamp":%d,"sensors":{"litres":%d},"metadata":{"model":%[1]q}}`+"\n", model, time.Now().Unix()-int64(600-60*i), value)
		}
	}
	post(t, c.Nodes()[0], lines.String())
	awaitFlushed(t, c)

	writer, reader := operatorAt{t: t, node: c.Nodes()[0]}, operatorAt{t: t, node: c.Nodes()[1]}
	const query = "query --by model --sensor litres --from 1h --step all --format csv --agg "
	const setting = `{kind: sensor, name: water, spec: {sensor: "lit*", devices: 'attributes.model = "daily"', type: resetting_counter, min: 0}}`
	reader.run(0, "", query+"increase", "device daily: counter", "setting of kind sensor")
	for _, err := range clientOf(t, c.Nodes()[0]).Buckets(t.Context(), client.ReadingsQuery{Device: "daily", Step: time.Hour, Agg: []string{"increase"}}) {
		if err != nil {
			t.Errorf("an assumption fails a program without OnWarning: %v", err)
		}
	}
	writer.run(1, strings.Replace(setting, "resetting_", "", 1), "apply -f -", "use lifetime_counter")
	writer.run(0, setting, "apply -f -", "1 changed")
	writer.run(0, reader.run(0, "", "settings export", "min: 0"), "apply --check -f -")
	if out := reader.run(0, "", query+"increase", ",1191\n", ",404\n", "device other: counter"); strings.Contains(out, "device daily") {
		t.Errorf("a declared counter has a warning:\n%s", out)
	}
	reader.run(0, "", query+"min,count", ",0,6\n", ",-1,7\n")
}
