package node

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store/postgres"
)

func TestEveryDatabaseSettingReachesTheDatabase(t *testing.T) {
	const day = 24 * time.Hour
	cfg, err := LoadConfig(temp(t, "n.yaml", minimalConfig+`store:
  database: postgres://db/x
  connections: 7
  chunk: 48h
  retention: 2400h
  compress_after: 240h
  aggregate_retention: 4800h
  minute_retention: 480h
  aggregate_refresh: 5m
  manual_migrations: true
`), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	got := databaseConfig(&cfg)
	got.Cluster = nil // functions do not compare
	want := postgres.Config{
		URL: "postgres://db/x", Conns: 7, Chunk: 2 * day, Retention: 100 * day, CompressAfter: 10 * day,
		AggregateRetention: 200 * day, MinuteRetention: 20 * day, RefreshEvery: 5 * time.Minute, ManualMigrations: true,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the database gets\n%+v, want\n%+v", got, want)
	}
}

func TestPartOfAPasswordIsNotTakenForAHost(t *testing.T) {
	const ambiguous = "postgres://u:1/sesame@db"
	_, err := LoadConfig(temp(t, "n.yaml", minimalConfig+"store: {database: '"+ambiguous+"'}\n"), nil, nil)
	if err == nil || !strings.Contains(err.Error(), "%40") || strings.Contains(err.Error(), "sesame") {
		t.Errorf("%s: %v", ambiguous, err)
	}
	for _, url := range []string{"postgres://u:pa@ss@db/x", "postgres://u:p/a@ss@db/x", "postgres://u:pa%40ss@db/x", "postgres://db/x?user=a@b", "postgres://u:p@db1,db2/x"} {
		if _, err := LoadConfig(temp(t, "n.yaml", minimalConfig+"store: {database: '"+url+"'}\n"), nil, nil); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	}
}
