package importer

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
)

func importTyped(t *testing.T, devices []string, lookUp SeriesLookup) (*sink, error) {
	text := "device,key,ts,long_v,dbl_v\n"
	for _, id := range devices {
		text += id + ",level,1769040000,,1.5\n" + id + ",level,1769040060,2,\n" + id + ",starts,1769040120,3,\n"
	}
	s := newSink()
	_, err := do(t, t.Context(), Config{
		Input:   datafile.Options{Path: file(t, "typed.csv", text)},
		Brokers: []string{startBroker(t, s).Addr().String()},
		Series:  lookUp,
	})
	return s, err
}

func TestTypedColumnsContinueTheSeriesOfEachDevice(t *testing.T) {
	existing := map[string]map[string]int64{
		"earlier":  {"level.dbl_v": 1},
		"switched": {"level.dbl_v": 1, "level": 2, "starts.long_v": 2, "starts": 1},
	}
	s, err := importTyped(t, []string{"new", "earlier", "switched"}, func(_ context.Context, id string) (map[string]int64, error) {
		return existing[id], nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]string{
		"new":      "level level starts",
		"earlier":  "level.dbl_v level.long_v starts",
		"switched": "level level starts.long_v",
	} {
		var names []string
		for _, reading := range s.readings[id] {
			names = append(names, strings.Fields(reading)[1])
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("device %s: the series are %q, want %q", id, got, want)
		}
	}
}

func TestFailedLookupOfSeriesSendsNothingForTheDevice(t *testing.T) {
	failure := errors.New("no leader")
	s, err := importTyped(t, []string{"tank"}, func(context.Context, string) (map[string]int64, error) { return nil, failure })
	if !errors.Is(err, failure) || s.total() != 0 {
		t.Errorf("got %d readings and %v, want none and %v", s.total(), err, failure)
	}
}
