package main

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"
)

// Indexes of a case's queries.
const (
	sluice = iota
	victoria
	duck
)

var systemNames = [...]string{sluice: "Sluice", victoria: "VictoriaMetrics", duck: "DuckDB"}

// queryCase is one row of the report.
type queryCase struct {
	name    string
	queries [len(systemNames)]query // a zero query leaves its system out
}

// query is a case in the language of one system.
type query struct {
	run    func(context.Context, *systems) (answer [][]byte, cpu time.Duration, err error) // one element per page
	digest func(answer [][]byte) (digest, error)
}

const buckets = "/api/v1/readings?limit=100000"

func yearCases(d *dataSet) []queryCase {
	march := firstDay.AddDate(0, 2, 0)
	return slices.Concat(
		dailyCases(d),
		[]queryCase{
			meanCase(d, "mean of 20 hours, all devices", "step=20h", 20*time.Hour, 0),
			meanCase(d, "mean per day in Kolkata, all devices", "step=1d&tz=Asia/Kolkata", day, 330*time.Minute),
			{name: "mean per day in Berlin, all devices", queries: [...]query{ // PromQL has no daylight saving time
				{sluiceHTTP(buckets + "&step=1d&agg=avg&tz=Europe/Berlin"), jsonField("avg")}, {}, {},
			}},
		},
		groupCases(d, 6*time.Hour, 20*time.Hour),
		[]queryCase{
			exportCase("a month", "csv", march, march.AddDate(0, 1, 0)),
			exportCase("a month", "parquet", march, march.AddDate(0, 1, 0)),
		})
}

func fleetCases(d *dataSet) []queryCase {
	recent := d.end().Add(-10 * time.Minute)
	return append(groupCases(d, 15*time.Second, 5*time.Minute),
		meanCase(d, "mean of 20 minutes, all devices", "step=20m", 20*time.Minute, 0),
		meanCase(d, "mean per day in Kolkata, all devices", "step=1d&tz=Asia/Kolkata", day, 330*time.Minute),
		exportCase("10 minutes", "csv", recent, d.end()),
		exportCase("10 minutes", "parquet", recent, d.end()),
		exportCase("everything", "parquet", firstDay, d.end()))
}

// dailyCases use UTC days, which Sluice answers from the summaries of pages.
func dailyCases(d *dataSet) []queryCase {
	const (
		all   = buckets + "&step=1d"
		daily = "select device_id, time::date as day, sensor, %s from readings %s group by all order by device_id, day, sensor"
		one   = "room-007"
	)
	return []queryCase{
		{name: "daily mean, one device", queries: [...]query{
			{sluiceHTTP(all + "&agg=avg&devices=" + one), jsonField("avg")},
			{victoriaHTTP(rangePath(d, `avg_over_time({device_id="`+one+`"}[1d])`, day, 0)), samples},
			{duckDB("csv", fmt.Sprintf(daily, "avg(value) as avg", "where device_id = '"+one+"'")), csvColumn("avg")},
		}},
		{name: "daily mean, all devices", queries: [...]query{
			{sluiceHTTP(all + "&agg=avg"), jsonField("avg")},
			{victoriaHTTP(rangePath(d, `avg_over_time({device_id!=""}[1d])`, day, 0)), samples},
			{duckDB("csv", fmt.Sprintf(daily, "avg(value) as avg", "")), csvColumn("avg")},
		}},
		{name: "daily minimum, maximum and mean, all devices", queries: [...]query{
			{sluiceHTTP(all + "&agg=min,max,avg"), jsonField("min", "max", "avg")},
			{victoriaHTTP(rangePath(d, `rollup({device_id!=""}[1d]) keep_metric_names`, day, 0)), samples},
			{duckDB("csv", fmt.Sprintf(daily, "min(value) as min, max(value) as max, avg(value) as avg", "")), csvColumn("min", "max", "avg")},
		}},
		{name: "daily 95th percentile, one device", queries: [...]query{
			{sluiceCommand("query", one, "--step", "1d", "--agg", "p95", "--limit", "0", "--format", "csv"), csvColumn("p95")},
			{},
			{duckDB("csv", fmt.Sprintf(daily, "quantile_cont(value, 0.95) as p95", "where device_id = '"+one+"'")), csvColumn("p95")},
		}},
		{name: "daily mean, all devices, printed by the command", queries: [...]query{
			{sluiceCommand("query", "--where", `id like "*"`, "--step", "1d", "--agg", "avg", "--limit", "0", "--format", "csv"), csvColumn("avg")},
			{},
			{duckDB("csv", fmt.Sprintf(daily, "avg(value) as avg", "")), csvColumn("avg")},
		}},
	}
}

// groupCases combine all devices into a small result. "Current" is the time just after the last reading.
func groupCases(d *dataSet, plotStep, bucket time.Duration) []queryCase {
	const average, top = "avg by (site) (temperature)", "topk(10, temperature)"
	length := d.end().Sub(firstDay)
	now := d.end().Add(time.Minute - d.interval)
	window := fmt.Sprintf("%.0fs", bucket.Seconds())
	// All devices have equally many readings in a bucket, so the mean of their means is the mean of the readings.
	means := rangePath(d, "avg by (site) (avg_over_time(temperature["+window+"]))", bucket, 0)
	maxima := instantPath(fmt.Sprintf("topk(10, max_over_time(temperature[%.0fs]))", length.Seconds()), now)
	command := func(args ...string) []string {
		return append([]string{"query", "--sensor", "temperature", "--limit", "0", "--format", "csv"}, args...)
	}
	return []queryCase{
		promQLCase("current avg by (site)", instantPath(average, now)),
		promQLCase("ranged avg by (site)", rangePath(d, average, plotStep, 0)),
		promQLCase("ranged avg by (site) of avg_over_time", means),
		promQLCase("current topk", instantPath(top, now)),
		promQLCase("ranged topk", rangePath(d, top, plotStep, 0)),
		promQLCase("topk of max_over_time", maxima),
		{name: "query --by site", queries: [...]query{
			{sluiceCommand(command("--by", "site", "--step", window, "--agg", "avg")...), csvColumn("avg")},
			{victoriaHTTP(means), samples},
			{duckDB("csv", fmt.Sprintf(`select site, epoch_us(time) // %d, avg(value) as avg from readings
				where sensor = 'temperature' group by all order by 1, 2`, bucket.Microseconds())), csvColumn("avg")},
		}},
		{name: "query --top 10", queries: [...]query{
			{sluiceCommand(command("--top", "10", "--step", "all", "--agg", "max")...), csvColumn("max")},
			{victoriaHTTP(maxima), samples},
			{duckDB("csv", "select device_id, max(value) as max from readings where sensor = 'temperature' group by all order by 2 desc limit 10"), csvColumn("max")},
		}},
	}
}

func promQLCase(name, path string) queryCase {
	return queryCase{name: name, queries: [...]query{
		{sluiceHTTP("/prometheus" + path), samples}, {victoriaHTTP(path), samples}, {},
	}}
}

// meanCase averages each series in buckets that are aligned in a time zone with a fixed offset.
func meanCase(d *dataSet, name, parameters string, step, offset time.Duration) queryCase {
	const sql = "select device_id, (epoch_us(time) + %d) // %d, sensor, avg(value) as avg from readings group by all order by 1, 2, 3"
	return queryCase{name: name, queries: [...]query{
		{sluiceHTTP(buckets + "&agg=avg&" + parameters), jsonField("avg")},
		{victoriaHTTP(rangePath(d, fmt.Sprintf(`avg_over_time({device_id!=""}[%.0fs])`, step.Seconds()), step, offset)), samples},
		{duckDB("csv", fmt.Sprintf(sql, offset.Microseconds(), step.Microseconds())), csvColumn("avg")},
	}}
}

func exportCase(period, format string, from, to time.Time) queryCase {
	const sql = "select * from readings where time >= '%s' and time < '%s' order by device_id, time, sensor"
	values := csvColumn("value")
	if format == "parquet" {
		values = parquetValues
	}
	return queryCase{name: "export of " + period + " as " + format, queries: [...]query{
		{sluiceCommand("export", "--format", format, "--from", from.Format(time.RFC3339), "--to", to.Format(time.RFC3339)), values},
		{},
		{duckDB(format, fmt.Sprintf(sql, from.Format(time.DateTime), to.Format(time.DateTime))), values},
	}}
}

// instantPath evaluates an expression in the last millisecond before a time.
func instantPath(expr string, before time.Time) string {
	return "/api/v1/query?" + url.Values{"query": {expr}, "time": {fmt.Sprintf("%d.999", before.Unix()-1)}}.Encode()
}

// rangePath evaluates an expression in the last millisecond of each step, because a window excludes its start.
func rangePath(d *dataSet, expr string, step, offset time.Duration) string {
	seconds, shift := int64(step.Seconds()), int64(offset.Seconds())
	endOf := func(t time.Time) string { return fmt.Sprintf("%d.999", ((t.Unix()+shift)/seconds+1)*seconds-shift-1) }
	v := url.Values{"query": {expr}, "start": {endOf(firstDay)}, "end": {endOf(d.end().Add(-time.Second))}, "step": {fmt.Sprint(seconds)}}
	return "/api/v1/query_range?" + v.Encode()
}
