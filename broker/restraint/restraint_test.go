package restraint

import (
	"context"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/broker/usage"
)

// sendFor publishes every 10 ms if it may, and returns the number of publishes.
func sendFor(e *Enforcer, d time.Duration, from usage.Sender, actual usage.Amount) (sent int) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if charge, wait := e.Admit(&from, usage.Amount{Messages: 900, Readings: 900, Bytes: actual.Bytes}); wait == 0 {
			charge.Settle(actual)
			sent++
		}
	}
	return sent
}

func TestALimitHoldsItsSenderToTheStrictestRate(t *testing.T) {
	array := usage.Amount{Messages: 10, Readings: 40, Bytes: 500}
	const unlimited = 10_000
	for _, c := range []struct {
		limit string
		from  usage.Sender
		want  int // in 100 s, without the burst
	}{
		{`{"client":"c","messages_per_second":10}`, usage.Sender{Client: "c", Device: "d"}, 100},
		{`{"login":"l","readings_per_second":80}`, usage.Sender{Client: "c", Login: "l"}, 200},
		{`{"device":"g","bytes_per_second":250,"messages_per_second":1000}`, usage.Sender{Client: "c", Gateway: "g"}, 50},
		{`{"device":"d","readings_per_second":4}`, usage.Sender{Client: "c", Device: "d"}, 10},
		{`{"group":"pumps","messages_per_second":10}`, usage.Sender{Client: "c", Device: "pump"}, 100},
		{`{"group":"pumps","messages_per_second":10}`, usage.Sender{Client: "c", Device: "valve"}, unlimited},
		{`{"group":"pumps","messages_per_second":10}`, usage.Sender{Client: "c", Device: "unreachable"}, unlimited},
		{`{"client":"c","messages_per_second":10}`, usage.Sender{Client: "other"}, unlimited},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := New()
			go e.Run(t.Context(), func(context.Context, []string) map[string][]string {
				return map[string][]string{"pump": {"old", "pumps"}, "valve": {"old"}}
			})
			if err := e.UseLimits(map[string]string{"it": c.limit}); err != nil {
				t.Fatal(err)
			}
			if got := sendFor(e, 100*time.Second, c.from, array); got < c.want || got > c.want+3 {
				t.Errorf("%s, %+v: %d publishes, want %d", c.limit, c.from, got, c.want)
			}
		})
	}
}

func TestDebtsSurviveOtherChangesAndEndWithTheirLimit(t *testing.T) {
	e, from := New(), &usage.Sender{Client: "c"}
	texts := map[string]string{"it": `{"client":"c","messages_per_second":1}`}
	waits := func() bool {
		if err := e.UseLimits(texts); err != nil {
			t.Fatal(err)
		}
		_, wait := e.Admit(from, usage.Amount{Messages: 10_000})
		return wait > 0
	}
	if waits() {
		t.Error("the first publish waits")
	}
	texts["other"] = `{"client":"other","messages_per_second":1}`
	if !waits() {
		t.Error("another limit has cancelled the debt")
	}
	delete(texts, "it")
	if waits() {
		t.Error("the debt outlives its limit")
	}
}

func TestRandomIDsTakeBoundedAccounts(t *testing.T) {
	e := New()
	if err := e.UseLimits(map[string]string{"it": `{"group":"g","messages_per_second":1}`}); err != nil {
		t.Fatal(err)
	}
	for i := range 2 * memberShards * accountsPerShard {
		e.Admit(&usage.Sender{Client: strconv.Itoa(i)}, usage.Amount{Messages: 1})
	}
	for i := range e.members {
		if n := len(e.members[i].accounts); n > accountsPerShard {
			t.Fatalf("shard %d has %d accounts", i, n)
		}
	}
}

func TestABlockAppliesUntilItsEnd(t *testing.T) {
	e := New()
	err := e.UseBlocks(map[string]string{
		"short":   `{"client":"c","until":"2030-01-01T00:00:00Z"}`,
		"long":    `{"client":"c","until":"2032-01-01T00:00:00Z"}`,
		"network": `{"address":"192.0.2.77/24","until":"2032-01-01T00:00:00Z"}`,
		"broken":  `{"client":"d"}`,
	})
	if err == nil || !strings.Contains(err.Error(), "broken: until") {
		t.Errorf("got %v, want an error about the block without an end", err)
	}
	for _, c := range []struct {
		client, address string
		year            int
		want            string
	}{
		{"c", "198.51.100.1", 2031, "long"}, {"c", "198.51.100.1", 2033, ""},
		{"d", "::ffff:192.0.2.1", 2031, "network"}, {"d", "192.0.2.1", 2033, ""}, {"d", "192.0.3.1", 2031, ""},
	} {
		now := time.Date(c.year, 1, 1, 0, 0, 0, 0, time.UTC)
		if got, _ := e.Blocked(c.client, &net.TCPAddr{IP: net.ParseIP(c.address)}, now); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestInvalidSpecsNameTheirProblem(t *testing.T) {
	for want, spec := range map[string]Spec{
		"exactly one of client, login": Limit{Client: "c", Group: "g", Messages: 1},
		"specify messages_per_second":  Limit{Client: "c"},
		"invalid rate -1":              Limit{Client: "c", Bytes: -1},
		"patterns are not supported":   Limit{Device: "pump/+", Messages: 1},
		"without a port":               Block{Address: "192.0.2.1:1883", Until: "2030-01-01T00:00:00Z"},
		"exactly one of client and":    Block{Until: "2030-01-01T00:00:00Z"},
	} {
		if err := spec.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", spec, err, want)
		}
	}
}
