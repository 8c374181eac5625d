package datacmd

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/clitest"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
	"github.com/sluice-iot/sluice/internal/features/importer"
)

func TestSummaries(t *testing.T) {
	var b strings.Builder
	sum := importer.Summary{
		Counts:  importer.Counts{Lines: 20_632, Messages: 20_600, Readings: 494_400, Bad: 30, Quarantined: 1, Refused: 1},
		Earlier: importer.Counts{Lines: 600, Messages: 600}, Ignored: []string{"name", "comment"}, Resent: 17, Elapsed: 2 * time.Second, Complete: true,
	}
	printSummary(&b, "train.txt.gz", &sum, nil)
	printSummary(&b, "train.txt.gz", &importer.Summary{Counts: sum.Counts, Already: true}, nil)
	printSummary(&b, "train.txt.gz", &importer.Summary{}, errors.New("nothing happened"))
	if err := fleetSummary(&b, simulate.Stats{Published: 6000, Acknowledged: 5990, Unanswered: 10, Resent: 40, Skipped: 3, Connections: 100, P50: 4312 * time.Microsecond, P99: 31 * time.Millisecond, Max: 1234 * time.Millisecond}); err != nil {
		t.Fatal(err)
	}
	if err := fleetSummary(&b, simulate.Stats{}); err == nil {
		t.Error("a fleet without any answer is no error")
	}
	clitest.Golden(t, "summaries", b.String())
}

func TestVerdictOfAnImport(t *testing.T) {
	for _, c := range []struct {
		sum     importer.Counts
		allowed bool
		fails   bool
	}{
		{importer.Counts{Lines: 10, Messages: 10}, false, false},
		{importer.Counts{Lines: 10, Messages: 9, Bad: 1}, true, false},
		{importer.Counts{Lines: 10, Messages: 9, Bad: 1}, false, true},
		{importer.Counts{Lines: 10, Messages: 9, Quarantined: 1}, false, true},
		{importer.Counts{Lines: 10, Bad: 10}, true, true},
		{importer.Counts{Lines: 10, Refused: 10}, true, true},
		{importer.Counts{Lines: 1, Empty: 1}, false, false},
	} {
		cmd := ImportCmd{AllowLoss: c.allowed}
		if err := cmd.verdict(&importer.Summary{Counts: c.sum}, nil); (err != nil) != c.fails {
			t.Errorf("%+v with --allow-loss %v: %v", c.sum, c.allowed, err)
		}
	}
}
