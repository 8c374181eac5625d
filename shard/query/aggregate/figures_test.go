package aggregate

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store/scan"
)

func TestIncreaseIsTheSameWhereverTheRangeIsCut(t *testing.T) {
	for name, c := range map[string]struct {
		values string
		want   float64
	}{
		"dip":                     {"8215.5 8215.6 8215.7 8215.6 8215.8 8216", 0.5},
		"slow recovery":           {"1000 1010 1001 1002 1003 1004 1005 1006 1007 1008 1009 1010 1011", 11},
		"restart":                 {"900 901 0.5 2", 3},
		"restart that overtakes":  {"2 3 0 1 2 3 4", 5},
		"restart of a fast meter": {"10 20 30 8 18", 38},
		"spurious zero":           {"900 901 0 902", 2},
		"days of zeros":           {"397 " + strings.Repeat("0 ", 30) + "413", 16},
		"total restored late":     {"900 0 0.1 0.2 901", 1},
		"shifted decimal point":   {"8215 82.15 8216", 1},
		"misread digit":           {"8215 7215 8216", 1},
		"error code":              {"900 -1 901", 1},
		"spike":                   {"900 901 65535 65535 902", 2},
		"long outage":             {"10 - - - 500 501", 491},
		"used meter installed":    {"8000 8001 3000 3001 3002", 3},
		"bad value":               {"900 bad 901", 1},
		"equal times":             {"900 901+0.5 2", 3},
	} {
		cluster, end := alone(hourly(c.values)), int64(len(strings.Fields(c.values)))
		for _, fill := range []string{"none", "null", "0", "previous", "linear"} {
			for cut := range end {
				total := 0.0
				for _, q := range []Query{hours("increase", 0, cut, 1), hours("increase", cut, end, 1)} {
					q.Fill, q.Grouped = must(ParseFill(fill)), cut%2 == 0
					for _, row := range must(cluster.query(q)).Rows {
						if !math.IsNaN(row.Values[0]) {
							total += row.Values[0]
						}
					}
				}
				if math.Abs(total-c.want) > 1e-6 {
					t.Errorf("%s, fill %s, cut at %d: total %v, want %v", name, fill, cut, total, c.want)
				}
			}
		}
	}
}

func TestHeldAndFilledValues(t *testing.T) {
	for _, c := range []struct {
		values  string
		query   Query
		fill    string
		maxHold int64
		want    string
	}{
		{"0 1+0", hours("duration:on,last", 0, 24, 0), "", 0, "0 0"},
		{"0 1+0", hours("duration:on", 2, 24, 0), "", 0, "0"},
		{"run+halt", hours("share:halt", 0, 2, 0), "", 0, "1"},
		{"run+halt", hours("share:halt", 1, 2, 0), "", 0, "1"},
		{"10 bad bad 0", hours("duration:>5,twa,integral", 0, 4, 0), "", 0, "3600 5 10"},
		{"10 bad - 0", hours("twa", 2, 4, 0), "", 0, "0"},
		{"10 - - - 2", hours("integral,twa", 1, 5, 0), "", 2, "12 6"},
		{"10 bad - 2", hours("integral", 0, 4, 1), "previous", 0, "10 NaN NaN 2"},
		{"10 - - 40", hours("sum", 0, 4, 1), "linear", 0, "10 0 0 40"},
		{"10 - - 40", hours("increase", 1, 3, 1), "linear", 0, "10 10"},
		{"10 - - 40", hours("increase", 1, 3, 0), "linear", 0, "20"},
		{"5 10 - 40", hours("increase", 0, 4, 1), "previous", 0, "0 5 0 30"},
		{"10 - - 40", hours("avg", 1, 4, 1), "previous", 2, "10 NaN 40"},
	} {
		c.query.Fill, c.query.MaxHold = must(ParseFill(c.fill)), c.maxHold*hour
		if got := figures(must(alone(hourly(c.values)).query(c.query)).Rows); got != c.want {
			t.Errorf("%s of %q, fill %q: got %s, want %s", c.query.Funcs[0].Name, c.values, c.fill, got, c.want)
		}
	}
}

func rollup(at int64, values ...float64) scan.Summary {
	return scan.Summary{
		Rollup: true, Count: uint64(len(values)), Min: slices.Min(values), Max: slices.Max(values),
		First: values[0], FirstTime: at * hour, Last: values[len(values)-1], LastTime: at*hour + hour*3/4,
	}
}

func TestRollupsAnswerOrSayWhyNot(t *testing.T) {
	d := hourly("- - - 7")
	d.rollups = []scan.Summary{rollup(0, 100, 101, 102), rollup(1, 103, 104, 1, 2), rollup(2, 3, 4, 5)}
	halves := hours("increase", 0, 4, 0)
	halves.Step = hour / 2
	for _, c := range []struct {
		query         Query
		want, message string
	}{
		{hours("increase,count,first", 0, 1, 1), "2 3 100", ""},
		{hours("increase", 0, 4, 1), "2 4 3 2", "estimate"},
		{hours("increase", 3, 4, 1), "2", ""},
		{hours("p50", 0, 4, 1), "", "have expired"},
		{hours("integral", 0, 4, 1), "", "have expired"},
		{hours("share:on", 0, 4, 1), "", "have expired"},
		{halves, "", "whole UTC hours"},
	} {
		page, err := alone(d).query(c.query)
		message := strings.Join(page.Warnings, ";")
		if IsRefusal(err) {
			message = err.Error()
		}
		if got := figures(page.Rows); got != c.want || !strings.Contains(message, c.message) || c.message == "" && message != "" {
			t.Errorf("%+v: got %q, %q, %v; want %q, %q", c.query, got, message, err, c.want, c.message)
		}
	}
}

func TestLocalBucketsFollowEachOther(t *testing.T) {
	for _, zone := range []string{"Europe/Berlin", "Asia/Kolkata", "Australia/Lord_Howe", "America/Havana"} {
		for _, step := range []string{"30m", "1h", "2h", "8h", "20h", "1d", "2d"} {
			c := must(ParseCalendar(step, zone))
			_, at := c.around(time.Date(2040, 2, 1, 0, 0, 0, 0, time.UTC).UnixMicro())
			odd, fine := 0, c.spans(at, math.MaxInt64)[0].step
			for last := at + 365*day; at < last; {
				start, end := c.around(at)
				c.cache[uint64(start/c.length())%calendarCache].end = 0
				if from, to := c.around(end - 1); start != at || end <= at || from != start || to != end || start%fine != 0 {
					t.Fatalf("%s in %s: the bucket at %s is [%d, %d), and [%d, %d) at its end", step, zone, formatTime(at), start, end, from, to)
				}
				if _, offset := time.UnixMicro(at).In(c.zone).Zone(); (at+int64(offset)*second)%c.length() != 0 {
					odd++
				}
				at = end
			}
			if odd > 2 {
				t.Errorf("%s in %s: %d buckets of a year are not aligned to the clock", step, zone, odd)
			}
		}
	}
}
