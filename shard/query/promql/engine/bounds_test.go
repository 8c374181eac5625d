package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
)

// nested wraps an expression n times. The wrapper has E in its place.
func nested(wrapper, expr string, n int) string {
	before, after, _ := strings.Cut(wrapper, "E")
	return strings.Repeat(before, n) + expr + strings.Repeat(after, n)
}

// mixedFleet has a few dense series x, and many series y with one sample each.
func mixedFleet(sparse int) *memoryCluster {
	c := &memoryCluster{}
	for i := range 5 {
		c.add(fmt.Sprint("d", i), "x", every(10*second, 360)...)
	}
	for i := range sparse {
		c.add(fmt.Sprint("d", i), "y", epoch+int64(i)*second)
	}
	return c
}

func TestExpensiveQueriesAreRefused(t *testing.T) {
	testenv.UnderMemoryCap(t, 200, func() {
		fleet := mixedFleet(2000)
		for i := range 2000 { // a shard evaluates the series of one device together if the selector has several metrics
			fleet.add("gateway", fmt.Sprintf("g{n=%d}", i), epoch+int64(i)*second)
		}
		e := fleet.engine(patient)
		for _, c := range []struct{ expr, want string }{
			{"max_over_time(x[1y:1ms])", "increase its step"},
			{"max_over_time(max_over_time(none[1s:1ms])[1y:1d])", "increase its step"},
			{"x[1y:1s/1000]", "increase its step"},
			{nested("max_over_time(E[2s:1s])", `x{device_id="d1"}`, 63), "use fewer"},
			{"x[1m:0.0001]", "at least 1ms"},
			{nested("1-E", "1", 60_000), "operators"},
			{nested("(E)", "1", 60_000), "operators"},
			{nested("Kühl.a or E", "x", 10_000), "operators"},
			{"x{a=~ # comment\n'" + strings.Repeat("a{999}", 3000) + "'}", "expand to"},
			{"x{a!~`" + strings.Repeat(`\pL\S`, 20_000) + "`}", "character classes"},
			{`label_replace(x, "a", "", "a", (("` + strings.Repeat("(.?)", 10_000) + `")))`, "capturing groups"},
			{nested(`label_replace(E, "device_id", "$1$1", "device_id", "(.*)")`, "x", 40), "MiB of memory"},
			{nested(`label_join(E, "a", "", "a", "a")`, `absent(none{a="b"})`, 40), "MiB of memory"},
			{`label_replace(2 * y, "a", "` + strings.Repeat("a", 100_000) + `", "", "")`, "MiB of memory"},
			{nested("-E", "sort(y)", 2500), "too many labels"},
			{nested("-E", `{device_id="gateway"}`, 2500), "too many labels"},
			{`count_values("v", vector(time()))[1d:1s]`, "MiB of memory"},
			{`(x * on () group_left (v) count_values("v", vector(time() % 150)))[1h:500ms]`, "MiB of memory"},
			{"sort(last_over_time(y[1s]))[2h:1s]", "MiB of memory"},
			{`abs(last_over_time({device_id="gateway"}[1s]))[2h:1s]`, "MiB of memory"},
			{"quantile(0.5, y)[1d:1s]", "MiB of memory"},
			{"(y smoothed)[1h:10ms]", "MiB of memory"},
		} {
			if err := e.Evaluate(t.Context(), at(c.expr, epoch+hour), ignore); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%.80s: got %.200v, want %q", c.expr, err, c.want)
			}
		}
		if _, err := ParseSelectors(strings.Fields(strings.Repeat(`{a=~"a{999}"} `, 1000))); err == nil {
			t.Error("the patterns of several selectors were not added up")
		}
		if text, err := Format(nested("E + 1", "1", 2900)); err != nil || strings.Contains(text, "\n") {
			t.Errorf("a deep expression was formatted as %.80q, %v, want one line", text, err)
		}
	})
}

func TestOrdinaryQueriesOfALargeFleetAreWithinTheLimits(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	c := mixedFleet(0)
	var ids []string
	for i := range 100_000 {
		id := fmt.Sprint("freezer-", i)
		ids = append(ids, id)
		*c.device(id) = pushdown.Device{
			ID: id, Attributes: []pushdown.Attribute{{Key: "site", Value: fmt.Sprint("site-", i%50)}},
			Sensors: []pushdown.Sensor{{Name: "t", Known: true, Time: epoch, Value: 1}},
		}
	}
	c.add(strings.Repeat("z", 128), "t{device_id=x}", epoch)
	c.add(strings.Repeat("z", 128), "t{exported_device_id=x}", epoch)
	limits := patient
	limits.Bytes = 256 << 20
	for expr, want := range map[string]string{
		`count(label_replace(t * 2, "n", "$2/$1", "device_id", "(.*)-(\\d+)"))`: "{} 100002",
		`count(t{device_id=~"(` + strings.Join(ids[:2000], "|") + `)"})`:        "{} 2000",
		"sum(" + nested(`x{device_id="d1"} + E`, "0", 1000) + ")":               "{} 1000",
		"count(max_over_time(x[1y:1m]))":                                        "{} 5",
	} {
		if got := evaluate(t, c.engine(limits), at(expr, epoch)); got != want {
			t.Errorf("%.80s: got %s, want %s", expr, got, want)
		}
	}
}

func TestOneSlowSeriesEndsWithItsClient(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer time.AfterFunc(300*time.Millisecond, cancel).Stop()
	began := time.Now()
	err := mixedFleet(0).engine(patient).Evaluate(ctx, at("quantile_over_time(0.5, sin(vector(time()))[10h:1s])[10h:1s]", epoch), ignore)
	if took := time.Since(began); !errors.Is(err, context.Canceled) || took > 20*time.Second {
		t.Errorf("got %v after %v, want a prompt cancellation", err, took)
	}
}

func generate(r *rand.Rand, depth int) string {
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	if depth == 0 {
		return pick("x", "y", "vector(time())", "rate(x[5m])", "last_over_time(y[1s])", "(y smoothed)", `absent(z{a="b"})`, `x{device_id=~"(.?){500}"}`)
	}
	subquery := "(E)[" + pick("1m", "1h", "1d", "200y") + ":" + pick("", "1ms", "1s", "1h") + "]" + pick("", "", " @ end()", " offset -1h")
	wrapper := pick(
		"max_over_time("+subquery+")", "quantile_over_time(0.9, "+subquery+")", "absent_over_time("+subquery+")",
		`count_values("a", E)`, `count_values without () (("a"), (E) + time())`, "sum by (a) (E)", "topk(1, E)", "-(E)", "timestamp(E)", "vector(scalar(E))",
		`label_join(E, "a", ("-"), "a", "a", "device_id")`, `label_replace(E, "a", "$1$1$0x", "a", "(.*)")`,
		"(E) or O", "O / (E)", "O * on () group_left (a) topk(1, E)", "topk(1, E) * on () group_right (a) O",
	)
	wrapper = strings.Replace(wrapper, "O", "("+generate(r, r.IntN(depth)/2)+")", 1)
	return nested(wrapper, generate(r, depth-1), []int{1, 1, 1, 2, 12, 40}[r.IntN(6)])
}

func TestGeneratedQueriesAreBounded(t *testing.T) {
	testenv.UnderMemoryCap(t, 200, func() {
		limits := DefaultLimits
		limits.Timeout = 200 * time.Millisecond
		e := mixedFleet(50).engine(limits)
		answered, refused := 0, 0
		for seed := range uint64(130) {
			r := rand.New(rand.NewPCG(seed, 3))
			q := over(generate(r, 1+r.IntN(3)), epoch, epoch+hour, []int64{0, second, minute}[r.IntN(3)])
			t.Logf("seed %d: %.100s", seed, q.Expr) // the last line explains a crash
			began := time.Now()
			switch err := e.Evaluate(t.Context(), q, ignore); {
			case time.Since(began) > 20*time.Second:
				t.Errorf("seed %d ignored its timeout", seed)
			case err == nil:
				answered++
			case strings.Contains(err.Error(), "more than"):
				refused++
			case !errors.Is(err, ErrTimeout):
				t.Errorf("seed %d: %.200v", seed, err)
			}
		}
		if answered < 10 || refused < 10 {
			t.Errorf("%d queries were answered and %d refused, want at least 10 of each", answered, refused)
		}
		for range hooks.Range {
			t.Fatal("a hook outlived its query")
		}
	})
}

func TestSensorsWithTheSameLabelsStaySeparate(t *testing.T) {
	t.Parallel()
	for _, sensors := range [][]string{
		{"t{device_id=x}", "t{exported_device_id=x}"},
		{"t{site=oslo}", "t{exported_site=oslo}"},
		{"t", "t{__unit__=K}", "t{sensor=t}"},
	} {
		c := &memoryCluster{}
		c.add("good", "t", epoch)
		for _, sensor := range sensors {
			c.add("relay", sensor, epoch)
		}
		c.device("relay").Attributes = []pushdown.Attribute{{Key: "site", Value: "oslo"}}
		err := c.engine(patient).Evaluate(t.Context(), at("count(t * 2 + max_over_time(t[5m]))", epoch), func(r *promql.Result) error {
			if got, want := describe(r), fmt.Sprint("{} ", 1+len(sensors)); got != want || !strings.Contains(fmt.Sprint(r.Warnings), "relay") {
				t.Errorf("%q: got %s with the warnings %v, want %s and the device's name", sensors, got, r.Warnings, want)
			}
			return nil
		})
		if err != nil {
			t.Errorf("%q: %v", sensors, err)
		}
	}
}
