package e2e

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// tableRig is a cluster with the embedded store, and a database for its tables.
type tableRig struct {
	t   *testing.T
	url string
	via *devcluster.Node
}

// query returns the rows of a query as one text, or the error.
func (r *tableRig) query(sql string) string {
	db, err := pgx.Connect(r.t.Context(), r.url)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = db.Close(context.Background()) }()
	results, err := db.PgConn().Exec(r.t.Context(), "set timezone = 'UTC'; "+sql).ReadAll()
	if err != nil {
		return err.Error()
	}
	var lines []string
	for _, row := range results[len(results)-1].Rows {
		lines = append(lines, string(bytes.Join(row, []byte("|"))))
	}
	return strings.Join(lines, "\n")
}

func (r *tableRig) exec(sql string) {
	r.t.Helper()
	if got := r.query(sql + "; select 'done'"); got != "done" {
		r.t.Fatalf("%s: %s", sql, got)
	}
}

func (r *tableRig) await(sql, want string) {
	r.t.Helper()
	last := ""
	testenv.Eventually(r.t, sql+" gives "+want, func() bool {
		got := r.query(sql)
		if got != last {
			r.t.Logf("%.300s", got)
		}
		last = got
		return got == want
	})
}

func (r *tableRig) publish(lines ...string) {
	r.t.Helper()
	testenv.Eventually(r.t, "the messages are acknowledged", func() bool {
		_, err := clientOf(r.t, r.via).Publish(r.t.Context(), []byte(strings.Join(lines, "\n")), "")
		return err == nil
	})
}

func (r *tableRig) apply(name, spec string) {
	r.t.Helper()
	succeeds(r.t, r.via, "apply", "-f", writeTemporary(r.t, fmt.Sprintf("kind: table\nname: %s\nspec: {url: {file: %q}, %s}", name, writeTemporary(r.t, r.url), spec)))
}

func (r *tableRig) awaitAlarm(want string) {
	r.t.Helper()
	testenv.Eventually(r.t, "an alarm says "+want, func() bool {
		stdout, _, _ := try(r.t, "status", "--api", r.via.URL())
		return strings.Contains(stdout, want)
	})
}

// eachTableDatabase runs a test with PostgreSQL, and with the TimescaleDB of TEST_DATABASE_URL.
func eachTableDatabase(t *testing.T, test func(r *tableRig, timescale bool)) {
	t.Parallel()
	for name, database := range answerStores() {
		if name == "embedded" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &tableRig{t: t, url: database(t), via: testcluster.Start(t, func(o *devcluster.Options) { o.Nodes = 1 }).Nodes()[0]}
			test(r, name == "timescale")
		})
	}
}

func tableMessage(device string, at time.Time, sensors string) string {
	return fmt.Sprintf(`{"device_id":%q,"timestamp":%q,"sensors":{%s},"metadata":{"site":"north"}}`, device, at.UTC().Format(time.RFC3339), sensors)
}

func TestTableHasEachRowOnceThroughFaults(t *testing.T) {
	t.Parallel()
	const devices = 20
	server := pgtest.Start(t, pgtest.Options{FromTemplate: true})
	c := testcluster.Start(t, withShards(2))
	nodes := c.Nodes()
	r := &tableRig{t: t, url: server.Database(t), via: nodes[0]}
	start := time.Now().Add(-time.Hour).Truncate(time.Second)
	at := func(round int) time.Time { return start.Add(time.Duration(round) * time.Second) }
	rounds := 0
	send := func() {
		var lines []string
		for d := range devices {
			id := fmt.Sprint("pump-", d)
			lines = append(lines, tableMessage(id, at(rounds+1), `"a":1`), tableMessage(id, at(rounds), `"a":1`), tableMessage(id, at(rounds), `"b":2`))
		}
		r.publish(lines...)
		rounds++
	}
	complete := func() {
		t.Helper()
		rows := devices * (rounds + 1)
		r.await("select count(*), count(distinct (device_id, time)), sum(a), sum(b) from pumps where device_id like 'pump-%'",
			fmt.Sprintf("%d|%[1]d|%[1]d|%d", rows, 2*devices*rounds))
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	send()
	r.apply("pumps", "")
	complete()
	must(server.Save())

	send()
	must(nodes[1].Kill())
	send()
	must(server.Kill())
	send()
	must(nodes[1].Start())
	must(server.Restart())
	complete()

	var others []string
	for d := range devices {
		others = append(others, tableMessage(fmt.Sprint("fan-", d), at(0), `"a":1,"b":1`), tableMessage(fmt.Sprint("fan-", d), at(1), `"a":1`))
	}
	r.publish(others...)
	r.await("select count(*) from pumps where device_id like 'fan-%'", "40")
	for d := range 4 { // some of these devices move, with their deletions and corrections
		id := fmt.Sprint("fan-", d)
		succeeds(t, r.via, "device", "delete-readings", id, "--sensor", "a", "--from", at(0).Format(time.RFC3339), "--to", at(2).Format(time.RFC3339), "--confirm")
		r.publish(tableMessage(id, at(0), `"a":5`))
	}
	const fans = "select count(*), sum(a), sum(b) from pumps where device_id like 'fan-%'"
	r.await(fans, "36|52|20")
	testcluster.Settle(t, c)
	send()
	succeeds(t, r.via, "shards", "resize", "5")
	send()
	for d := 10; d < devices; d++ {
		succeeds(t, r.via, "device", "delete", fmt.Sprint("fan-", d), "--data", "--confirm")
	}
	complete()
	r.await(fans, "16|32|10")

	must(server.FailOver()) // to the copy with only the first round
	complete()
	r.await(fans, "16|32|10")

	r.exec("drop table pumps")
	complete()
	r.await(fans, "16|32|10")
	if _, stderr, code := try(t, "settings", "delete", "table", "pumps", "--confirm", "--api", r.via.URL()); code != 0 {
		t.Fatal(stderr)
	}
	if consumers := succeeds(t, r.via, "feed", "consumers"); strings.Contains(consumers, "table:pumps") {
		t.Errorf("the consumer has outlived its table:\n%s", consumers)
	}
}

func TestTableTakesUntidyValues(t *testing.T) {
	eachTableDatabase(t, func(r *tableRig, timescale bool) {
		at := time.Now().Add(-time.Minute)
		long := strings.Repeat("x", 70)
		r.publish(tableMessage("p1", at, `"Motor.rpm":1500,"running":true,"mode":"eco"`), tableMessage("fan", at, `"speed":2`))
		succeeds(r.t, r.via, "group", "add", "pumps", "p1", "p2")
		draft := succeeds(r.t, r.via, "database", "draft-table", "pumps", "--group", "pumps")
		draft = strings.Replace(draft, "spec:\n", "spec:\n  table: \"Pump's \\\"rows\\\"\"\n  score_column: score\n  received_column: received\n  alerts_table: alerts\n  retention: 90d\n", 1)
		draft = strings.Replace(draft, "env: TABLE_URL", "file: "+writeTemporary(r.t, r.url), 1)
		succeeds(r.t, r.via, "apply", "-f", writeTemporary(r.t, draft))
		const table = `"Pump's ""rows"""`
		r.await("select device_id, motor_rpm, running, mode, site, score is not null, received > time from "+table, "p1|1500|t|eco|north|t|t")

		r.publish(tableMessage("p2", at, `"Motor.rpm":"stalled","motor rpm":7,"time":8,"a\");drop":9,"`+long+`1":1,"`+long+`2":2`))
		r.await(fmt.Sprintf("select motor_rpm, motor_rpm_2, time_2, a_drop, %[1]s + %[1]s_2, other from %s where device_id = 'p2'", long[:59], table),
			`|7|8|9|3|{"Motor.rpm": "stalled"}`)
		r.awaitAlarm(`the value "stalled" of "Motor.rpm" on device p2 does not fit`)

		r.publish(tableMessage("p1", at, `"Motor.rpm":1400,"late":1`), tableMessage("p1", at.AddDate(0, 2, 0), `"late":2`))
		r.await("select motor_rpm, mode, late from "+table+" where device_id = 'p1' order by time", "1400|eco|1\n||2")

		succeeds(r.t, r.via, "apply", "-f", writeTemporary(r.t, "kind: rule\nname: fast\nspec: {condition: late > 10}"))
		r.publish(tableMessage("p2", time.Now(), `"late":11`), tableMessage("fan", time.Now(), `"late":11`))
		r.await("select device_id, kind, rule, closed is null from alerts where rule = 'fast'", "p2|rule|fast|t")
		succeeds(r.t, r.via, "device", "delete", "p2", "--data", "--confirm")
		r.await("select count(*) from (select device_id from alerts union all select device_id from "+table+") x where device_id = 'p2'", "0")
		if timescale {
			r.await("select proc_name from timescaledb_information.jobs where hypertable_name like 'Pump%' order by 1", "policy_compression\npolicy_retention")
		}
		exported := succeeds(r.t, r.via, "settings", "export", "table")
		if strings.Contains(exported, r.url) {
			r.t.Errorf("the export has the URL:\n%s", exported)
		}
	})
}

func TestTableOfTelegrafKeepsItsNamesAndTypes(t *testing.T) {
	eachTableDatabase(t, func(r *tableRig, _ bool) {
		r.exec(`create table telemetry (time timestamp not null, host text, "sensors_Temp" numeric(4, 1), sensors_count bigint check (sensors_count <> 13),
			plant text default 'west'); insert into telemetry values ('2026-01-01', 'p1', 20, 1)`)
		r.publish(tableMessage("p1", time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC), `"Temp":1`))
		r.apply("telegraf", "table: telemetry, device_column: host, column_prefix: sensors_, from: now")
		at := time.Now().Add(-time.Minute)
		r.publish(tableMessage("p1", at, `"Temp":21.5,"count":2`), tableMessage("p2", at, `"Temp":1000,"count":2.5,"door":true`), tableMessage("p3", at, `"count":13`))
		r.await(`select host, "sensors_Temp", sensors_count, sensors_door, plant, other from telemetry order by time, host`,
			"p1|20.0|1||west|\np1|21.5|2||west|\np2|||t|west|"+`{"Temp": 1000, "count": 2.5}`)
		r.awaitAlarm("table_misfits")
	})
}

func TestTableWindowWritesCompressedBatches(t *testing.T) {
	eachTableDatabase(t, func(r *tableRig, timescale bool) {
		start := time.Now().Add(-time.Hour)
		var lines []string
		for i := range 100 {
			lines = append(lines, tableMessage("p1", start.Add(time.Duration(i)*time.Second), `"a":1`))
		}
		r.publish(append(lines, tableMessage("p2", start, `"a":1`))...)
		r.apply("pumps", "window: 6s")
		r.await("select count(*), sum(a) from pumps", "101|101")
		if timescale {
			r.await("select bool_or(is_compressed) from timescaledb_information.chunks", "t")
		}
		r.publish(tableMessage("p1", start, `"b":2`))
		r.await("select count(*), sum(a), sum(b) from pumps", "101|101|2")
		succeeds(r.t, r.via, "device", "delete-readings", "p1", "--sensor", "a", "--from", start.Add(-time.Hour).Format(time.RFC3339), "--to", time.Now().Format(time.RFC3339), "--confirm")
		r.await("select count(*), sum(a), sum(b) from pumps", "2|1|2")
	})
}
