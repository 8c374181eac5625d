package importer

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
)

// TestImportThatAnOlderReleaseHasBegunSendsNothingTwice puts a state file of version 1 beside a file that a new import
// would read in another way: the day first, a column of numbers that begin late, one that numbers the rows.
func TestImportThatAnOlderReleaseHasBegunSendsNothingTwice(t *testing.T) {
	var text strings.Builder
	text.WriteString("id,time,late,v\n")
	want := map[string][]string{}
	for i := range 300 {
		late := "closed"
		if i >= 30 {
			late = "7"
		}
		fmt.Fprintf(&text, "%d,%02d/02/2026 10:%02d CET,%s,%d\n", i%3, 1+i/60, i%60, late, i)
	}
	path := file(t, "m.csv", text.String())
	s := newSink()
	b := startBroker(t, s)
	// What the older release had stored of the first 100 lines, of which its state file covers 60.
	for i := range 100 {
		// The month came first, and the zone said nothing.
		at := fmt.Sprintf("2026-%02d-02T10:%02d:00Z", 1+i/60, i%60)
		sent := fmt.Sprintf(`{"device_id":"%d","timestamp":"%s","sensors":{"v":%d}}`, i%3, at, i)
		s.scan(t, sent)
	}
	st := state{Version: 1, Input: path, Mapping: `csv device="" device-id="" time="" unit="auto" layout="" base="" step=0s sensors=[] no-header=false columns=[] delimiter="auto"`,
		Sensors: []string{"v"}, Client: "import-0123", PacketIDs: []uint16{21, 41}, Line: 61}
	lines := strings.SplitAfter(text.String(), "\n")
	st.Offset = int64(len(strings.Join(lines[:61], "")))
	head := []byte(text.String())[:1000]
	st.HeadBytes, st.HeadSum = len(head), headSum(head)
	raw, err := json.Marshal(&st)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path+".state", raw, 0o644); err != nil {
		t.Fatal(err)
	}
	sum, err := do(t, context.Background(), Config{Input: datafile.Options{Path: path, Format: datafile.Format{TimeUnit: "auto", Delimiter: "auto"}}, State: path + ".state", Brokers: []string{b.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	if s.repeats != 40 || sum.Lines != 240 {
		t.Errorf("%d messages were recognised as repeats, want 40; %+v", s.repeats, sum)
	}
	for i := range 300 {
		at := fmt.Sprintf("2026-%02d-02T10:%02d:00Z", 1+i/60, i%60)
		dev := fmt.Sprint(i % 3)
		want[dev] = append(want[dev], fmt.Sprintf("%d v %d", micros(t, at), i))
	}
	for _, w := range want {
		slices.Sort(w)
	}
	for _, r := range s.readings {
		slices.Sort(r)
	}
	same(t, s, want)
}
