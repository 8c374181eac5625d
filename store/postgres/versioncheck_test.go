package postgres

import (
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
)

// It is not parallel, because it changes testedVersions.
func TestACheckedVersionGetsBatches(t *testing.T) {
	url := native(t)
	defer func(tested []string) { testedVersions = tested }(testedVersions)
	testedVersions = []string{"2.99.0"}
	cfg := windowed(url)
	cfg.AcceptedVersion = ""
	if err := Migrate(t.Context(), quiet(), cfg); err != nil {
		t.Fatal(err)
	}
	steps := 0
	_, err := CheckVersion(t.Context(), quiet(), cfg, func(step string, err error) {
		if steps++; err != nil {
			t.Errorf("%s: %v", step, err)
		}
	})
	if err != nil || steps < 2*len(queryProbes) {
		t.Fatalf("%d steps, %v", steps, err)
	}
	if left := one[int](t, url, `select (select count(*) from pg_namespace where nspname like 'sluice_check%')
		+ (select count(*) from timescaledb_information.jobs where proc_schema like 'sluice_check%') + (select count(*) from telemetry)`); left != 0 {
		t.Errorf("the check has left %d schemas, jobs or readings", left)
	}
	f := &flushes{t: t, db: open(t, cfg)}
	f.addWindow(messages(batchRowsMin, store.HourOf(time.Now().UnixMicro()))...)
	if rows := heapRows(t, url, "telemetry"); rows != 0 {
		t.Errorf("%d rows are not compressed; notices: %q", rows, f.db.Notices())
	}
}

// It is not parallel, because it changes queryProbes.
func TestAWrongResultFailsTheCheck(t *testing.T) {
	url := native(t)
	defer func(probes []versionProbe) { queryProbes = probes }(queryProbes)
	queryProbes = []versionProbe{{"a miscount", "select count(*) - 1 from telemetry", checkDevices * checkSeries}}
	if err := Migrate(t.Context(), quiet(), config(url)); err != nil {
		t.Fatal(err)
	}
	_, err := CheckVersion(t.Context(), quiet(), config(url), func(string, error) {})
	if checked := one[string](t, url, "select checked_timescaledb from sluice_schema_version"); err == nil || !strings.Contains(err.Error(), "wrong results") || checked != "" {
		t.Errorf("got %v, and the recorded version %q", err, checked)
	}
}
