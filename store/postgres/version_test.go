package postgres

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
)

func TestOnlyTheAcceptedVersionIsTrusted(t *testing.T) {
	for _, c := range []struct {
		accepted, running string
		want              bool
	}{
		{"", testedVersions[0], true}, {"", "2.30.2", false}, {"2.30.2", "2.30.2", true}, {"2.30.2", "2.30.3", false},
		{"2.30.2", testedVersions[0], true}, {"2.28.1", "2.28.1", false}, {"", "", false},
		{"", "2.32.9", true}, {"", "2.29.3", true}, {"", "2.32.2", false}, {"", "2.33.0", false}, {"2.30.0", "2.30.0", false},
	} {
		db := &DB{cfg: Config{AcceptedVersion: c.accepted}, version: c.running}
		if got := db.trusts(c.running); got != c.want || c.running != "" && (len(db.Notices()) == 0) != c.want {
			t.Errorf("%+v: trusted %t with notices %q", c, got, db.Notices())
		}
	}
	for version, want := range map[string]string{
		"2.30.2": "", "3.0.0": "", "2.100.0": "", "2.28.1": "lose", "2.9.30": "lose", "2.30.0": "repeat", "2.30": "exact", "latest": "exact", "2.30.x": "exact",
	} {
		cfg := config("postgres://h/x")
		cfg.AcceptedVersion = version
		if err := cfg.Validate(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", version, err, want)
		}
	}
}

func TestVersionsThatFailTheirJobsAreNamed(t *testing.T) {
	for _, c := range []struct {
		version string
		server  int
		want    bool
	}{{"2.29.2", 180007, true}, {"2.29.2", 180006, false}, {"2.29.3", 180007, false}, {"2.32.0", 170012, true}, {"2.32.3", 180009, false}, {"", 180007, false}} {
		if got := failsJobs(c.version, c.server); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// It is not parallel, because it changes testedVersions.
func TestAcceptedVersionGetsBatches(t *testing.T) {
	url := native(t)
	defer func(tested []string) { testedVersions = tested }(testedVersions)
	testedVersions = []string{"2.99.0"}
	cfg := windowed(url)
	f := &flushes{t: t}
	version := one[string](t, url, selectRelease)
	for i, accepted := range []string{"", version} {
		cfg.AcceptedVersion = accepted
		f.db = open(t, cfg)
		f.addWindow(messages(batchRowsMin, store.HourOf(time.Now().UnixMicro())+int64(i)*minute)...)
		named := slices.ContainsFunc(f.db.Notices(), func(text string) bool { return strings.Contains(text, "sluice database check") })
		if err := f.db.Close(); err != nil {
			t.Fatal(err)
		}
		if rows := heapRows(t, url, "telemetry"); rows != 1200*batchRowsMin || named != (accepted == "") {
			t.Errorf("accepted %q: %d uncompressed rows, remedy named %t; want only the rows of the first window", accepted, rows, named)
		}
	}
}

func TestOneAlarmNamesASuperuserWhoseJobsCannotRun(t *testing.T) {
	t.Parallel()
	url := asAdmin(t, ownedDatabase(t))
	db := open(t, config(url))
	eventually(t, "the database is ready", func() bool { return db.Health() == nil })
	for _, owner := range []string{"columnar_owner", "current_user"} {
		ask[int](t, url, "alter database "+one[string](t, url, "select quote_ident(current_database())")+" owner to "+owner)
		err := db.withConn(t.Context(), db.reads, func(ctx context.Context, c *conn, _ string) error {
			alarms, err := superuserAlarms(ctx, c)
			if want := owner != "current_user" && atLeast(c.version, blocksSuperuserJobs); (len(alarms) == 1) != want {
				t.Errorf("the owner is %s: got %v", owner, alarms)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestOnlyTheJobThatYieldsCompressesTheTables(t *testing.T) {
	t.Parallel()
	url := native(t)
	if err := Migrate(t.Context(), quiet(), adaptive(url)); err != nil {
		t.Fatal(err)
	}
	got := ask[string](t, url, `select hypertable_name::text from timescaledb_information.jobs
		where proc_name = 'policy_compression' and scheduled and next_start > now() + interval '1 year' order by 1`)
	if want := []string{"telemetry", "telemetry_marked"}; !slices.Equal(got, want) {
		t.Errorf("the policies of %q are postponed, want those of %q", got, want)
	}
}
