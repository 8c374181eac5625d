package storagecmd

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/importer"
)

func TestAcknowledgedRowsThatAreMissingFailTheRestore(t *testing.T) {
	sum := importer.Summary{
		Counts:   importer.Counts{Messages: 10, Readings: 10},
		Verified: &importer.Verification{Stored: 2, Present: 5, Missing: 3},
	}
	r := restore{incomplete: countsOf(&sum), incompleteObjects: 1}
	if err := r.summarize(); r.incomplete.Rows != 7 || err == nil || !strings.HasPrefix(err.Error(), "3 readings") {
		t.Errorf("%d rows restored, %v; want 7 and an error about 3 readings", r.incomplete.Rows, err)
	}
}
