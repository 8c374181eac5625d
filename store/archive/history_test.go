package archive

import (
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestRolledBackLogIsArchivedInAnotherFolder(t *testing.T) {
	bucket, now := server(t), time.UnixMicro(t0).AddDate(0, 1, 0)
	round := func(entries int, elected uint64) {
		t.Helper()
		files := open(t)
		write(t, files, 0, entries)
		a, err := New(quiet(), nil, Config{
			Prefix: func() string { return "site/" }, Leads: func(telemetry.ShardID) bool { return true }, Inherited: func(telemetry.ShardID) uint64 { return elected },
		}, files, bucket)
		if err == nil {
			err = a.Round(t.Context(), now)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	ends := func(prefix string) (out []uint64) {
		t.Helper()
		objects, err := Objects(t.Context(), bucket, prefix+"shard-000/")
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range objects {
			out = append(out, o.To)
		}
		return out
	}
	round(4, 5)
	round(6, 3)  // rolled back, and the log has passed the archive since the election
	round(7, 20) // the first folder stays closed
	if first, second := ends("site/"), ends("site-2/"); !slices.Equal(first, []uint64{1, 2, 3, 4}) || !slices.Equal(second, []uint64{1, 2, 3, 4, 5, 6, 7}) {
		t.Errorf("objects end at %v and %v, want 1 to 4 and 1 to 7", first, second)
	}
}
