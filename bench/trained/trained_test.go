package trained

import (
	"maps"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func archive(t *testing.T, name string) map[string]table {
	testenv.Long(t)
	tables, err := readArchive(testenv.Recording(t, name+"/"+name+".tar.xz"))
	if err != nil {
		t.Fatal(err)
	}
	return tables
}

// The sensors are those of the cooling water of the reactor (faults 3 and 4) and of the condenser (15), and the feed valve (6).
// Faults 3 and 15 are among the three that most methods miss.
func TestProcessFaultsAreFoundAndNamed(t *testing.T) {
	want := map[string]string{"fault03": "xmeas_21", "fault04": "xmv_10", "fault06": "xmv_3 xmeas_1", "fault15": "xmeas_17 xmv_11"}
	all, tables := archive(t, "tep"), map[string]table{}
	for name := range want {
		file := "tep/" + name + "_train1460"
		tables[file] = table{all[file].columns, all[file].rows[:1900]}
	}
	result := &Result{}
	for _, m := range methods {
		p, err := runProcess(t.Context(), m, tables)
		if err != nil {
			t.Fatal(err)
		}
		result.Process = append(result.Process, p)
	}
	ours, theirs := result.Process[0], result.Process[1]
	if ours.Found != len(want) || ours.FalseAlerts > 0 || ours.Flagged <= theirs.Flagged || theirs.Flagged < 0.45 {
		t.Errorf("results are %+v", result.Process)
	}
	for _, f := range ours.Faults {
		if !strings.Contains(want[f.Name], f.Sensor) {
			t.Errorf("%s is attributed to %s, want %s", f.Name, f.Sensor, want[f.Name])
		}
	}
	if err := result.Report().Checks.Err(); err == nil || !strings.Contains(err.Error(), "4 of 4, at least 20") {
		t.Errorf("four faults pass the checks: %v", err)
	}
}

func TestDailyAndYearlyCyclesAreNoFault(t *testing.T) {
	tables := archive(t, "healthy")
	maps.DeleteFunc(tables, func(name string, _ table) bool { return !strings.Contains(name, "/weather") })
	results, err := runRecordings(t.Context(), methods[0], tables)
	if err != nil || len(results) != 1 {
		t.Fatal(results, err)
	}
	if r := results[0]; r.FalseAlerts > 0 || r.Found < 9 || r.Named < r.Found-1 {
		t.Errorf("result is %+v", r)
	}
}

func TestStuckSensorsOfARealRecordingAreFound(t *testing.T) {
	tables := archive(t, "healthy")
	maps.DeleteFunc(tables, func(name string, _ table) bool {
		return name != "healthy/office" && !strings.Contains(name, "/office.stuck")
	})
	results, err := runRecordings(t.Context(), methods[0], tables)
	if err != nil || len(results) != 1 || results[0].NamedFirst < 4 || results[0].FalseAlerts > 4 {
		t.Errorf("results are %+v, %v", results, err)
	}
}
