package upgradecheck

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/bench/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestDatabaseCheckNamesCopiesAndSessions(t *testing.T) {
	testenv.Long(t)
	url := pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
	connect := func() *pgx.Conn {
		conn, err := pgx.Connect(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close(t.Context()) })
		return conn
	}
	_, err := connect().Exec(t.Context(), `set application_name = grafana;
		create table sluice_schema_version as select 21 as version;
		create table sluice_layout (name text primary key, columnar boolean);
		insert into sluice_layout values ('telemetry', true), ('device_changes', false);
		create table copied as select name from sluice_layout;
		create materialized view viewed as select name from sluice_layout`)
	if err != nil {
		t.Fatal(err)
	}
	var c checker
	if err := c.inspectDatabase(t.Context(), connect(), true); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	Report{Findings: c.findings}.Print(&out)
	for _, want := range []string{"schema 21\n", "table telemetry\n", " grafana)\n", "table copied, viewed\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, &out)
		}
	}
}
