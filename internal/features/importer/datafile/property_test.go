package datafile

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// timeForm is one way to write a time in CSV.
type timeForm struct {
	header string
	layout string // for time.Format, after the replacements in render
	grain  time.Duration
	order  string // that settles an ambiguous date
}

var timeForms = []timeForm{
	{"Logged", time.RFC3339Nano, time.Millisecond, ""},
	{"time", "2006/1/2 <h>:4:5", time.Second, ""},
	{"Zeit", "02.01.06 15:04", time.Minute, orderDMY},
	{"time", "2/1/2006 15:04:05", time.Second, orderDMY},
	{"when", "1/2/06 3:04 PM", time.Minute, orderMDY},
	{"date", "02-Jan-2006", 24 * time.Hour, ""},
	{"MESS_DATUM", "2006010215", time.Hour, ""},
	{"TIMESTAMP_START", "200601021504", time.Minute, ""},
	{"stamp", "20060102150405", time.Second, ""},
	{"epoch", "<unix>", time.Second, ""},
	{"x", "<unixms>", time.Millisecond, ""},
	{"date", "<excel>", time.Second, ""},
	{"Year,Month,Day,Hour,Minute", "2006,1,2,<h>,4", time.Minute, ""},
	{"sec,min,hr,day,month,year", "5,4,<h>,2,Jan,2006", time.Second, ""},
	{"Datum,Stunde,Minuten,Sekunden", "02.01.2006,<h>,4,5.000", time.Millisecond, ""},
	{"year,doy,hhmm", "2006,002,<h>04", time.Minute, ""},
	{"date,hour,minute", "20060102,<h>,4", time.Minute, ""},
	{"Date,Time", "2006-01-02 <midnight>,15:04", time.Minute, ""},
	{"Date,Time,AM/PM", "01/02/2006,03:04:05,PM", time.Second, orderMDY},
	{"Date,Time,Millitm", "01/02/2006,3:04:05 PM,<ms>", time.Millisecond, orderMDY},
	{"year,month,day,hour,at", "2006,1,2,15,2006-01-02 15:04:05", time.Second, ""},
	{"Time,UTC", "<local>,2006-01-02 15:04:05", time.Second, ""},
	{"datetime,tz_cd", "<local>,EST", time.Second, ""},
}

func (f timeForm) render(t time.Time) string {
	return strings.NewReplacer(
		"<h>", fmt.Sprint(t.Hour()), "<ms>", fmt.Sprint(t.UnixMilli()%1000), "<unix>", fmt.Sprint(t.Unix()), "<unixms>", fmt.Sprint(t.UnixMilli()),
		"<excel>", fmt.Sprintf("%.10f", float64(t.Unix())/86400+25569), "<midnight>", "00:00:00", "<local>", t.Add(-5*time.Hour).Format(time.DateTime),
	).Replace(t.Format(f.layout))
}

// randomFile renders readings of two sensors whose names resemble those of times: wide or long, in any row order.
func randomFile(r *rand.Rand, form timeForm) (text string, want []string) {
	steps := []time.Duration{7 * time.Millisecond, time.Second, 5 * time.Minute, time.Hour, 24 * time.Hour}
	step := max(form.grain, steps[r.IntN(len(steps))])
	at := time.UnixMilli(1_050_000_000_000 + r.Int64N(650_000_000_000)).UTC().Truncate(form.grain)
	long, jitter, timeLast := r.IntN(2) == 0, r.IntN(3), r.IntN(2) == 0
	line := func(when, rest string) string {
		if timeLast {
			return rest + "," + when
		}
		return when + "," + rest
	}
	reading := func(sensor string) string {
		value := fmt.Sprintf("%.1f", 1+r.Float64()*30)
		want = append(want, fmt.Sprint(at.UnixMicro(), " ", sensor, " ", value))
		return value
	}
	header, lines := "T,TS", []string{}
	for range 3 + r.IntN(70) {
		at = at.Add(step * time.Duration(1+r.IntN(1+jitter)))
		if tag := []string{"T", "TS"}[r.IntN(2)]; long {
			header, lines = "TagName,Value", append(lines, line(form.render(at), tag+","+reading(tag)))
		} else {
			lines = append(lines, line(form.render(at), reading("T")+","+reading("TS")))
		}
	}
	switch r.IntN(4) {
	case 0:
		slices.Reverse(lines)
	case 1:
		r.Shuffle(len(lines), func(a, b int) { lines[a], lines[b] = lines[b], lines[a] })
	case 2: // by tag
		slices.SortStableFunc(lines, func(a, b string) int { return strings.Count(a, "TS,") - strings.Count(b, "TS,") })
	}
	text = line(form.header, header) + "\n" + strings.Join(lines, "\n") + "\n"
	slices.Sort(want)
	return strings.ReplaceAll(text, ",", []string{",", ";", "\t"}[r.IntN(3)]), want
}

// readingsOf returns the sorted readings of T and TS, and checks the printed time span against them.
func readingsOf(text string, format Format) (got []string, err error) {
	f, err := Open(Options{Path: "-", Stdin: strings.NewReader(text), Format: format})
	if err != nil {
		return nil, err
	}
	defer f.Close()
	rows, err := f.Rows()
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	earliest, latest := int64(math.MaxInt64), int64(0)
	for row := (Row{}); rows.Next(&row) == nil; {
		for _, v := range row.Values {
			if v.Sensor == "T" || v.Sensor == "TS" {
				got = append(got, fmt.Sprint(row.Time, " ", v.Sensor, " ", string(v.Text)))
				earliest, latest = min(earliest, row.Time), max(latest, row.Time)
			}
		}
	}
	if span := timeText(earliest) + " to " + timeText(latest); !strings.HasSuffix(f.Describe()[1], span) {
		return nil, fmt.Errorf("%q does not end with %s", f.Describe()[1], span)
	}
	slices.Sort(got)
	return got, nil
}

func TestRandomLayoutsGiveTheSameReadingsOrNameTheFlagThatDoes(t *testing.T) {
	const files = 440
	refused := 0
	for seed := range files {
		form := timeForms[seed%len(timeForms)]
		text, want := randomFile(rand.New(rand.NewPCG(uint64(seed), 1)), form)
		format := Format{DeviceID: "d"}
		got, err := readingsOf(text, format)
		if err != nil {
			switch refused++; {
			case form.order != "" && strings.Contains(err.Error(), "--date-order"):
				format.DateOrder = form.order
			case strings.Contains(err.Error(), "no time column found: specify one with --time"):
				format.Time = form.header
			}
			got, err = readingsOf(text, format)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("seed %d: error %v, got %.60s, want %.60s\n%.200s", seed, err, fmt.Sprint(got), fmt.Sprint(want), text)
		}
	}
	if t.Logf("%d of %d files were refused", refused, files); refused*100 > files*8 {
		t.Error("more than 8 % of the files were refused")
	}
}

func TestSeriesAreFoundInALongShuffledFile(t *testing.T) {
	var text strings.Builder
	text.WriteString("time,where,temp,rh\n")
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(8 * scanKeysMax) {
		fmt.Fprintf(&text, "%d,p%d,1.5,2.5\n", 1767225600+i/2, i%2)
	}
	if _, err := readingsOf(text.String(), Format{DeviceID: "d"}); err == nil || !strings.Contains(err.Error(), "--map where=@sensor") {
		t.Errorf("got %v, want a refusal that names the column", err)
	}
}

func TestUnnamedColumnIsRefusedIfItNamesSeriesAndKeptIfItIsAState(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 2))
		kind := []string{"tags", "lasting state", "restless state"}[seed%3]
		var text strings.Builder
		text.WriteString("time,x,T,TS\n")
		words := 2 + r.IntN(20)
		for i := range 200 {
			word := r.IntN(words)
			level := word
			switch kind {
			case "lasting state":
				word, level = i/10%words, i/10%words
			case "restless state":
				level = 0
			}
			fmt.Fprintf(&text, "%d,w%c,%.1f,%.1f\n", 1767225600+i, 'a'+word, float64(10*level)+r.Float64(), float64(5*level)+r.Float64())
		}
		_, err := readingsOf(text.String(), Format{DeviceID: "d"})
		if (err != nil) != (kind == "tags") || err != nil && !strings.Contains(err.Error(), "--map x=@sensor") {
			t.Errorf("seed %d, %s: error %v", seed, kind, err)
		}
	}
}
