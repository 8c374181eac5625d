package policy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/shard/device/attributes"
)

// shards know the attributes of devices, or do not answer.
type shards struct {
	mu    sync.Mutex
	known map[string]attributes.Fleet
	down  bool
	asked int
}

func (s *shards) Fleet(_ context.Context, known map[string]uint64) (map[string]attributes.Fleet, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked++
	if s.down {
		return nil, errors.New("no leader")
	}
	out := map[string]attributes.Fleet{}
	for id, revision := range known {
		if f := s.known[id]; f.Revision != revision {
			out[id] = f
		}
	}
	return out, nil
}

func device(id string) auth.Client { return auth.Client{Identity: id, Device: id, ID: id} }

func open(t testing.TB, a *Authorizer, c auth.Client) *Rights {
	t.Helper()
	r, err := a.Open(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func use(t testing.TB, a *Authorizer, text string) {
	t.Helper()
	if err := a.Use(map[string]string{"p": text}); err != nil {
		t.Fatal(err)
	}
}

func TestWithoutDocuments(t *testing.T) {
	a := New(slog.New(slog.DiscardHandler), &shards{})
	lamp := device("lamp")
	lamp.ID = "tool"
	r := open(t, a, lamp)
	judge := func() string {
		return fmt.Sprint(r.Allow(auth.Connect, "tool"), r.Allow(auth.Publish, "devices/lamp/telemetry"), r.Allow(auth.Subscribe, "#"), len(a.Refusals("")))
	}
	for _, step := range []struct {
		without Without
		texts   map[string]string
		want    string
	}{
		{Free, nil, "true true true 0"},
		{Tried, nil, "true true true 1"},
		{Own, nil, "true true false 2"},
		{Own, map[string]string{"trial": "dry_run: true"}, "true true false 3"}, // notes the client id now
		{Own, map[string]string{"all": "rules: [{allow: subscribe, topics: '#'}]"}, "false true true 4"},
		{Own, nil, "true true false 4"},
	} {
		a.UseWithout(step.without)
		if err := a.Use(step.texts); err != nil {
			t.Fatal(err)
		}
		if got := judge(); got != step.want {
			t.Errorf("%d with %v: %s, want %s", step.without, step.texts, got, step.want)
		}
	}
}

func TestADeviceMayRenewItsCertificateUnlessThatIsDenied(t *testing.T) {
	const topic = "$aws/certificates/create-from-csr/json"
	a := New(slog.New(slog.DiscardHandler), &shards{})
	a.UseWithout(Own)
	r := open(t, a, device("lamp"))
	for _, step := range []struct {
		document string
		want     bool
	}{
		{"", true},
		{"rules: [{allow: publish, topics: tele/#}]", true},
		{"rules: [{deny: [publish, subscribe], topics: $aws/certificates/#}]", false},
	} {
		if step.document != "" {
			use(t, a, step.document)
		}
		if asks, hears := r.Allow(auth.Publish, topic), r.Allow(auth.Subscribe, topic+"/accepted"); asks != step.want || hears != step.want {
			t.Errorf("with %q: publish %t, subscribe %t, want %t", step.document, asks, hears, step.want)
		}
	}
}

func TestNewDocumentsHoldForOpenConnections(t *testing.T) {
	s := &shards{}
	a := New(slog.New(slog.DiscardHandler), s)
	r := open(t, a, device("pump-7"))
	for i, step := range []struct {
		text string
		want bool
	}{
		{"dry_run: true", true}, {"rules: []", false}, {"rules: [{allow: publish, topics: x}]", true},
		{"rules: [{allow: publish, topics: x}, {deny: publish, topics: '#'}]", false},
	} {
		use(t, a, step.text)
		if got := r.Allow(auth.Publish, "x"); got != step.want {
			t.Errorf("step %d: allowed %v, want %v", i, got, step.want)
		}
	}
	list := a.Refusals("pump-7")
	if len(list) != 2 || list[0].Rule != "p, line 1" || list[0].Count != 2 || !list[1].DryRun || !strings.Contains(list[1].Missing, "publish") {
		t.Errorf("refusals %+v", list)
	}
	if s.asked > 0 {
		t.Error("a shard was asked although no rule needs attributes")
	}
	if err := a.Use(nil); err != nil || !r.Allow(auth.Publish, "x") {
		t.Errorf("without documents everything is allowed, got %v", err)
	}
	if err := a.Use(map[string]string{"later": "verdicts: [strict]"}); err == nil || r.Allow(auth.Publish, "x") || !r.Writes("pump-7") {
		t.Errorf("a document of a later version opens the cluster, or takes away what is a client's own: %v", err)
	}
}

func TestRightsFollowTheAttributes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &shards{known: map[string]attributes.Fleet{"gw": {Revision: 1, Attributes: map[string]string{"fleet.devices": "m1"}}}}
		a := New(slog.New(slog.DiscardHandler), s)
		before := open(t, a, device("gw"))
		use(t, a, "rules: [{allow: publish, topics: 'devices/${fleet.devices}/telemetry'}]")
		after := open(t, a, device("gw"))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go a.Run(ctx)
		check := func(when string, m1, m2 bool) {
			t.Helper()
			for _, r := range []*Rights{before, after} {
				if r.Writes("m1") != m1 || r.Writes("m2") != m2 {
					t.Errorf("%s: m1 %v, m2 %v", when, r.Writes("m1"), r.Writes("m2"))
				}
			}
		}
		check("at once", true, false)
		s.mu.Lock()
		s.known["gw"] = attributes.Fleet{Revision: 2, Attributes: map[string]string{"fleet.devices": "m2"}}
		s.mu.Unlock()
		time.Sleep(2 * refreshEvery)
		synctest.Wait()
		check("changed", false, true)
		s.mu.Lock()
		s.down = true
		s.known["gw"] = attributes.Fleet{}
		s.mu.Unlock()
		time.Sleep(2 * refreshEvery)
		synctest.Wait()
		check("its shard is away", false, true)
		if _, err := a.Open(ctx, device("gw")); err == nil {
			t.Error("rights that nobody knows were given to a client")
		}
		after.Close()
		if len(a.clients) != 1 {
			t.Errorf("%d clients are followed, want 1", len(a.clients))
		}
	})
}

func TestRefusalsAreBounded(t *testing.T) {
	a := New(slog.New(slog.DiscardHandler), &shards{})
	use(t, a, "rules: []")
	for i := range clientsMax + 10 {
		open(t, a, device(fmt.Sprint("d", i))).Allow(auth.Publish, "x")
	}
	r := open(t, a, device("last"))
	for i := range ofClientMax + 5 {
		r.Allow(auth.Publish, fmt.Sprint("t", i))
	}
	if n := len(a.refusals.byClient); n != clientsMax {
		t.Errorf("%d clients are remembered, want %d", n, clientsMax)
	}
	if list := a.Refusals("last"); len(list) != ofClientMax || list[0].Topic != fmt.Sprint("t", ofClientMax+4) {
		t.Errorf("%d refusals, the last %+v", len(list), list[0])
	}
}

// TestWhoProvesNothingIsNotListed as the device that it claims to be.
func TestWhoProvesNothingIsNotListed(t *testing.T) {
	a := New(slog.New(slog.DiscardHandler), &shards{})
	use(t, a, "dry_run: true")
	told := 0
	a.Refused = func(*auth.Client, auth.Action, string) { told++ }
	claims := device("lamp")
	claims.Tentative = true
	for _, proves := range []bool{false, true} {
		r := open(t, a, claims)
		for i := range 2 * ofClientMax {
			if !r.Allow(auth.Publish, fmt.Sprint("will-", i)) {
				t.Fatal("refused by what runs dry")
			}
		}
		if proves {
			r.Confirm()
			r.Allow(auth.Publish, "later")
		}
		r.Close()
		if list := a.Refusals("lamp"); (len(list) == ofClientMax && list[0].Topic == "later") != proves || !proves && len(list) > 0 || told > 0 {
			t.Errorf("proven %v: %d refusals", proves, len(list))
		}
	}
}

func BenchmarkDecision(b *testing.B) {
	long := strings.Builder{}
	long.WriteString("rules:\n")
	for i := range 200 {
		fmt.Fprintf(&long, "  - {allow: publish, topics: 'site/area-%d/${device}/#'}\n", i)
	}
	for name, text := range map[string]string{"off": "", "own": "rules: []", "site": site, "200rules": long.String()} {
		a := New(slog.New(slog.DiscardHandler), &shards{})
		if text != "" {
			use(b, a, text)
		}
		r := open(b, a, device("pump-7"))
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if !r.Allow(auth.Publish, "devices/pump-7/telemetry") {
					b.Fatal("refused")
				}
			}
		})
	}
}

// TestPoliciesOfALoginFollowTheAttributes, whether those of the cluster look at them or not.
func TestPoliciesOfALoginFollowTheAttributes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &shards{known: map[string]attributes.Fleet{"lamp": {Revision: 1, Attributes: map[string]string{"fleet.hall": "h4"}}}}
		a := New(slog.New(slog.DiscardHandler), s)
		c := device("lamp")
		c.Policies = []string{"rules: [{allow: publish, topics: '${fleet.hall}/x'}]"}
		r := open(t, a, c)
		open(t, a, device("other"))
		go a.Run(t.Context())
		s.mu.Lock()
		s.known["lamp"] = attributes.Fleet{Revision: 2, Attributes: map[string]string{"fleet.hall": "h5"}}
		s.mu.Unlock()
		time.Sleep(2 * refreshEvery)
		synctest.Wait()
		if r.Allow(auth.Publish, "h4/x") || !r.Allow(auth.Publish, "h5/x") {
			t.Error("it has the rights of the hall where it was")
		}
		r.Close()
		asked := s.asked
		time.Sleep(2 * refreshEvery)
		synctest.Wait()
		if s.asked != asked {
			t.Error("shards are asked for attributes that nobody looks at")
		}
	})
}

// TestALoginCanBringItsOwnPolicies: they are all that the client may do, except for what the cluster denies.
func TestALoginCanBringItsOwnPolicies(t *testing.T) {
	a := New(slog.New(slog.DiscardHandler), &shards{known: map[string]attributes.Fleet{"lamp": {Revision: 1, Attributes: map[string]string{"fleet.hall": "h4"}}}})
	c := device("lamp")
	c.Policies = []string{"rules: [{allow: publish, topics: ['a/#', '${fleet.hall}/x']}]", "rules: [{allow: connect, clients: lamp}]"}
	r := open(t, a, c)
	check := func(topic string, want bool) {
		t.Helper()
		if got := r.Allow(auth.Publish, topic); got != want {
			t.Errorf("%s: allowed %v, want %v", topic, got, want)
		}
	}
	check("a/b", true)
	check("h4/x", true)
	check("devices/lamp/telemetry", false)
	use(t, a, "rules: [{allow: publish, topics: '#'}, {deny: publish, topics: a/secret}]")
	check("a/b", true)
	check("a/secret", false)
	check("b", false)
	if !r.Allow(auth.Connect, "lamp") || r.Allow(auth.Connect, "other") {
		t.Error("it connects with the id that its policies name")
	}
	c.Policies = []string{}
	if open(t, a, c).Allow(auth.Connect, "lamp") {
		t.Error("no policies allow nothing")
	}
	c.Policies = []string{"rules: ["}
	if _, err := a.Open(t.Context(), c); err == nil {
		t.Error("what cannot be read lets nobody in")
	}
}

func TestADryRunChangesNoDecision(t *testing.T) {
	lamp := device("lamp")
	lamp.ID = "tool"
	decisions := func(without Without, texts map[string]string) (allowed []bool) {
		a := New(slog.New(slog.DiscardHandler), &shards{})
		a.UseWithout(without)
		if err := a.Use(texts); err != nil {
			t.Fatal(err)
		}
		r := open(t, a, lamp)
		for action := range auth.Actions {
			for _, name := range []string{"tool", "devices/lamp/telemetry", "devices/boiler/telemetry", "x"} {
				allowed = append(allowed, r.Allow(auth.Action(action), name))
			}
		}
		return allowed
	}
	for _, without := range []Without{Free, Tried, Own} {
		for _, texts := range []map[string]string{{}, {"site": "rules: [{allow: publish, topics: x}]"}} {
			want := decisions(without, texts)
			for _, rule := range []string{"", "{allow: [publish, subscribe], topics: '#'}", "{deny: publish, topics: '#'}", "{deny: connect, clients: '*'}"} {
				texts["trial"] = "dry_run: true\nrules: [" + rule + "]"
				if got := decisions(without, texts); !slices.Equal(got, want) {
					t.Errorf("mode %d with %v: got %v, want %v", without, texts, got, want)
				}
			}
		}
	}
}
