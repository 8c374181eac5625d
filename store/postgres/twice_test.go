package postgres

import (
	"os"
	"strings"
	"testing"
)

// TestRowsOfEarlierVersionsCanBeRemoved by the statement of FORMAT.md, if they are there twice.
func TestRowsOfEarlierVersionsCanBeRemoved(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("FORMAT.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, ok := strings.Cut(string(text), "    delete from telemetry t using")
	statement, _, end := strings.Cut(rest, ";")
	if !ok || !end {
		t.Fatal("FORMAT.md has no such statement")
	}
	s := server(t)
	url := s.Database(t)
	b := published(10)
	b.From = 0
	write(t, open(t, config(url)), b) // waits for the tables
	s.Exec(t, url, "truncate telemetry", `insert into telemetry select '2026-01-03', 'pump', 'flow', v, 0, '2026-01-03'::timestamptz + copy * interval '1 hour', 0
		from generate_series(1, 4) v, generate_series(0, 2) copy`, "delete from telemetry t using"+statement)
	if got := one[string](t, url, "select count(*) || ' rows of ' || count(distinct value) || ', received ' || max(received - time) from telemetry"); got != "4 rows of 4, received 00:00:00" {
		t.Error(got)
	}
}
