package detection

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
)

func withRanges(alarms float64, names ...string) *Settings {
	s := &Settings{AlarmsPerDeviceMonth: alarms, Ranges: map[string]Range{}}
	for _, n := range names {
		name, top, _ := strings.Cut(n, "<")
		r := Range{Max: 1}
		if top != "" {
			_, _ = fmt.Sscan(top, &r.Max)
		}
		s.Ranges[name] = r
	}
	return s
}

func TestWhatAnyShardHasIsTakenOver(t *testing.T) {
	for name, c := range map[string]struct {
		shards []*Settings
		want   *Settings
	}{
		"nothing set":                   {[]*Settings{withRanges(1), withRanges(1)}, withRanges(0)},
		"all alike":                     {[]*Settings{withRanges(2, "a"), withRanges(2, "a")}, withRanges(2, "a")},
		"stopped at the second shard":   {[]*Settings{withRanges(2, "a<9"), withRanges(3, "a<5"), withRanges(3, "a<5")}, withRanges(2, "a<9")},
		"the first was lost":            {[]*Settings{withRanges(1), withRanges(3, "a", "b")}, withRanges(3, "a", "b")},
		"lost, and one was set since":   {[]*Settings{withRanges(1, "c"), withRanges(3, "a", "c")}, withRanges(3, "a", "c")},
		"a shard that nobody can ask":   {[]*Settings{nil, withRanges(3, "a")}, withRanges(3, "a")},
		"no shard that anybody can ask": {[]*Settings{nil, nil}, nil},
	} {
		var shards []Shard
		for _, s := range c.shards {
			shards = append(shards, Shard{Has: s})
		}
		if got := Merge(shards); (got == nil) != (c.want == nil) || got != nil && !got.Equal(c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestEntriesAreOnlyWhatDiffers(t *testing.T) {
	has := withRanges(0, "a", "b", "c")
	for _, c := range []struct {
		want *Settings
		n    int
	}{
		{withRanges(1, "a", "b", "c"), 0}, // 1 is the default
		{withRanges(2, "a", "b", "c"), 1}, {withRanges(0, "a", "b"), 1}, {withRanges(2, "a<7", "d"), 5},
	} {
		if got := c.want.Requests(has); len(got) != c.n {
			t.Errorf("%+v: %d entries, want %d", c.want, len(got), c.n)
		}
	}
}

// document is the only one.
type document struct{ text string }

func (s *document) Texts(context.Context, string) map[string]string {
	return map[string]string{Document: s.text}
}

func (s *document) Change(_ context.Context, _, name string, edit func(string) (string, error)) error {
	text, err := edit(s.text)
	if err == nil {
		err = Check(map[string]string{name: text}, name)
	}
	if err == nil {
		s.text = text
	}
	return err
}

func TestFirstChangeKeepsWhatShardsHave(t *testing.T) {
	away := errors.New("shard 1 has no leader")
	shards := []Shard{{Has: withRanges(2, "a")}, {Err: away}}
	docs := &document{}
	c := Control{Documents: docs, Shards: func(context.Context) ([]Shard, error) { return shards, nil }}
	if err := c.SetAlarms(t.Context(), 5); !errors.Is(err, away) || docs.text != "" {
		t.Fatalf("with a shard that does not tell: %v, %q", err, docs.text)
	}
	if s, _, err := c.Read(t.Context()); err != nil || !s.Equal(withRanges(2, "a")) {
		t.Errorf("read %+v, %v before anything is taken over", s, err)
	}
	shards[1] = Shard{Has: withRanges(2, "b")}
	if err := c.SetAlarms(t.Context(), 5); err != nil {
		t.Fatal(err)
	}
	if s, err := Parse(docs.text); err != nil || !s.Equal(withRanges(5, "a", "b")) {
		t.Errorf("taken over as %s, %v", docs.text, err)
	}
	c.Inherit(t.Context(), slog.Default(), func() bool { t.Error("taken over twice"); return false })
	s, behind, err := c.Read(t.Context())
	if err != nil || s.AlarmsPerDeviceMonth != 5 || len(behind) != 2 {
		t.Errorf("read %+v, behind %v, %v", s, behind, err)
	}
}

func TestWrongSettingsAreRefused(t *testing.T) {
	docs := &document{}
	c := Control{Documents: docs, Shards: func(context.Context) ([]Shard, error) { return []Shard{{Has: withRanges(1)}}, nil }}
	for _, alarms := range []float64{0, -1, 1e9} {
		if err := c.SetAlarms(t.Context(), alarms); !errors.Is(err, device.ErrInvalid) {
			t.Errorf("%v alarms: %v", alarms, err)
		}
	}
	for sensor, r := range map[string]Range{"": {0, 1}, "empty": {1, 1}, strings.Repeat("x", 200): {0, 1}, "\xff": {0, 1}} {
		if err := c.SetRange(t.Context(), sensor, r); err == nil {
			t.Errorf("%v of %q is accepted", r, sensor)
		}
	}
	full := withRanges(1)
	for i := range rangesMax {
		full.Ranges[fmt.Sprintf("%0128d", i)] = Range{-1e300 / 3, 1e300 / 3}
	}
	docs.text, _ = full.Text()
	if err := c.SetRange(t.Context(), "more", Range{0, 1}); err == nil || !strings.Contains(err.Error(), "clear one first") {
		t.Errorf("one range too many: %v", err)
	}
}
