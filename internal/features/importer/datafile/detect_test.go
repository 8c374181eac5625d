package datafile

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

// rowsOf is what a text gives, a row each: where it is, its time, sensors, what is bad.
func rowsOf(o Options, text string) (string, error) {
	o.Path, o.Stdin = "-", strings.NewReader(text)
	f, err := Open(o)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return walk(f, !o.Judge)
}

func walk(f *File, long bool) (string, error) {
	rows, err := f.Rows()
	if err != nil {
		return "", err
	}
	defer rows.Close()
	var b strings.Builder
	var row Row
	for n := int64(0); ; {
		if err := rows.Next(&row); errors.Is(err, io.EOF) {
			return b.String(), nil
		} else if err != nil {
			return b.String(), err
		}
		if row.Blank {
			continue
		}
		if !row.Timed {
			row.Time = n * 60_000_000
		}
		n++
		if long {
			fmt.Fprintf(&b, "%d %s", row.Line, time.UnixMicro(row.Time).UTC().Format("2006-01-02T15:04:05.999999"))
			if row.Device != "d" {
				b.WriteString(" " + row.Device)
			}
		} else {
			fmt.Fprintf(&b, "%d:%d", row.Line, row.Time/1_000_000)
		}
		for _, v := range row.Values {
			fmt.Fprintf(&b, " %s=%v", v.Sensor, v.Float())
		}
		if row.Err != nil || len(row.Bad) > 0 {
			b.WriteString(" !")
		}
		b.WriteByte(';')
	}
}

func TestTheDetectorUnderstandsTheFilesThatPeopleHave(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"plain", "timestamp,value\n2026-01-01 00:00:00,1\n2026-01-01 00:05:00,2\n", "2:1767225600 value=1;3:1767225900 value=2;"},
		{"epoch seconds", "ts,v\n1767225600,1\n1767225900,2\n", "2:1767225600 v=1;3:1767225900 v=2;"},
		{"epoch milliseconds", "time,v\n1767225600000,1\n", "2:1767225600 v=1;"},
		{"epoch microseconds", "epoch,v\n1767225600000000,1\n", "2:1767225600 v=1;"},
		{"zone", "Time,v\n2026-01-01T01:00:00+01:00,1\n", "2:1767225600 v=1;"},
		{"months", "Month,v\n2026-01,1\n2026-02,2\n", "2:1767225600 v=1;3:1769904000 v=2;"},
		{"months as dates", "date,v\n2026/01,1\n2026/02,2\n", "2:1767225600 v=1;3:1769904000 v=2;"},
		{"label like a month", "lot,v\n2026-01,1\n2026-01,2\n2026-01,3\n", "2:0 v=1;3:60 v=2;4:120 v=3;"},
		{"months beside times", "date,ts,v\n2026-01,1767225900,1\n2026-01,1767226200,2\n", "2:1767225900 v=1;3:1767226200 v=2;"},
		{"slashes", "date,v\n2026/01/01 00:00:00,1\n", "2:1767225600 v=1;"},
		{"no header", "2026-01-01 00:00:00,1\n2026-01-01 00:05:00,2\n", "1:1767225600 c2=1;2:1767225900 c2=2;"},
		{"a name nobody knows", "when,v\n2026-01-01 00:00:00,1\n2026-01-01 00:05:00,2\n", "2:1767225600 v=1;3:1767225900 v=2;"},
		{"an index without name", ",v\n2026-01-01 00:00:00,1\n2026-01-01 00:05:00,2\n", "2:1767225600 v=1;3:1767225900 v=2;"},
		{"numbered rows", ",time,v\n0,2026-01-01 00:00:00,1\n1,2026-01-01 00:05:00,2\n", "2:1767225600 v=1;3:1767225900 v=2;"},
		{"labels", "datetime;a;b;anomaly;changepoint\n2026-01-01 00:00:00;1;2;0;0\n", "2:1767225600 a=1 b=2;"},
		{"text in a cell", "time,a,b\n2026-01-01 00:00:00,1,2\n2026-01-01 00:05:00,x,2\n2026-01-01 00:10:00,,3\n", "2:1767225600 a=1 b=2;3:1767225900 b=2 !;4:1767226200 b=3;"},
		{"bad time", "time,a\n2026-01-01 00:00:00,1\nyesterday,2\n", "2:1767225600 a=1;3:0 !;"},
		{"decimal commas", "time;a;b\n2026-01-01 00:00:00;1,5;-0,25\n2026-01-01 00:05:00;2;1,2,3\n", "2:1767225600 a=1.5 b=-0.25;3:1767225900 a=2 !;"},
		{"decimal commas in quotes", "time,a\n2026-01-01 00:00:00,\"1,5\"\n2026-01-01 00:05:00,2\n", "2:1767225600 a=1.5;3:1767225900 a=2;"},
		{"date and time apart", "Date,Time,a\n2026-01-01,00:00:00,1\n01.01.2026,00:05:00,2\n", "2:1767225600 a=1;3:1767225900 a=2;"},
		{"a date beside the time", "date,time,a\nmonday,2026-01-01 00:00:00,1\n", "2:1767225600 a=1;"},
		{"no time", "a,b\n1,2\n3,4\n", "2:0 a=1 b=2;3:60 a=3 b=4;"},
		{"numbered rows without a time", "no,v\n0,0\n1,1\n2,4\n3,2\n4,2\n5,4\n6,1\n7,0\n8,1\n9,4\n10,2\n11,2\n", "2:0 v=0;3:60 v=1;4:120 v=4;5:180 v=2;6:240 v=2;7:300 v=4;8:360 v=1;9:420 v=0;10:480 v=1;11:540 v=4;12:600 v=2;13:660 v=2;"},
		{"a time that is none", "time,a\n00:00:05,1\n00:00:06,2\n", "2:0 a=1;3:60 a=2;"},
		{"day first", "Timestamp,a,Normal/Attack\n 28/12/2015 10:00:00 AM,1,0\n 1/1/2016 10:00:00 PM,2,1\n", "2:1451296800 a=1;3:1451685600 a=2;"},
		{"a date alone", "date,a\n2026/01/01,1\n2026/01/02,2\n", "2:1767225600 a=1;3:1767312000 a=2;"},
		{"zeroes of a lost power", "time,a\n2026-01-01 00:00:00,1\n\x00\x00\x00\n2026-01-01 00:05:00,2\n", "2:1767225600 a=1;3:0 !;4:1767225900 a=2;"},
		{"labels by parts of their names", "time,ATT_FLAG,attack_P1,fault_current,v\n2026-01-01 00:00:00,0,-999,1.1,1\n2026-01-01 00:01:00,1,-999,1.2,1\n2026-01-01 00:02:00,1,1,1.3,1\n2026-01-01 00:03:00,1,1,1.4,1\n",
			"2:1767225600 fault_current=1.1 v=1;3:1767225660 fault_current=1.2 v=1;4:1767225720 fault_current=1.3 v=1;5:1767225780 fault_current=1.4 v=1;"},
		{"a T that is a temperature", "when,T\n2026-01-01 00:00:00,21\n2026-01-01 00:01:00,20\n", "2:1767225600 T=21;3:1767225660 T=20;"},
		{"seconds since the start", "t,v\n0,1\n0.5,2\n1,3\n", "2:0 v=1;3:0 v=2;4:1 v=3;"},
		{"milliseconds since the start", "time_ms,v\n0,1\n1000,2\n", "2:0 v=1;3:1 v=2;"},
		{"nanoseconds since the start", "time,v\n0,1\n50000000000,2\n100000000000,3\n", "2:0 v=1;3:50000 v=2;4:100000 v=3;"},
		{"the hour beside the date", "date,hour,v\n2026-01-01,13,1\n2026-01-01,14,2\n", "2:1767272400 v=1;3:1767276000 v=2;"},
		{"points between hours and minutes", "Date;Time;v\n10/03/2004;18.00.00;2,6\n10/03/2004;19.00.00;2\n11/03/2004;00.00.00;1\n", "2:1078941600 v=2.6;3:1078945200 v=2;4:1078963200 v=1;"},
		{"the day first beside the time", "Date,Time,v\n10/03/2004,23:00:00,1\n11/03/2004,00:00:00,2\n", "2:1078959600 v=1;3:1078963200 v=2;"},
		{"old epochs out of order", "time,v\n800000060,1\n800000000,2\n", "2:800000060 v=1;3:800000000 v=2;"},
		{"days in one number", "date,v\n20260101,1\n20260102,2\n", "2:1767225600 v=1;3:1767312000 v=2;"},
		{"days with points", "date;v\n01.01.2026;1\n02.01.2026;2\n", "2:1767225600 v=1;3:1767312000 v=2;"},
		{"the day first, as the steps say", "time,v\n01/02/2026 00:00,1\n01/02/2026 12:00,2\n02/02/2026 00:00,2\n", "2:1769904000 v=1;3:1769947200 v=2;4:1769990400 v=2;"},
		{"the month first, as the steps say", "time,v\n02/01/2026 00:00,1\n02/01/2026 12:00,2\n02/02/2026 00:00,2\n", "2:1769904000 v=1;3:1769947200 v=2;4:1769990400 v=2;"},
		{"short years", "DATETIME,v\n06/01/14 00,1\n06/01/14 12,2\n07/01/14 00,2\n", "2:1388966400 v=1;3:1389009600 v=2;4:1389052800 v=2;"},
		{"short years first", "time,v\n26/01/30 00:00,1\n26/01/31 00:00,2\n", "2:1769731200 v=1;3:1769817600 v=2;"},
		{"months of a year", "time,v\n11/1/2025,1\n12/1/2025,2\n1/1/2026,2\n", "2:1761955200 v=1;3:1764547200 v=2;4:1767225600 v=2;"},
		{"a zero before the epochs", "time,v\n0,1\n1767225600,2\n1767225660,2\n", "2:0 v=1;3:1767225600 v=2;4:1767225660 v=2;"},
		{"epochs as floats", "time,v\n1.7672256e+12,2\n1.76722566e+12,2\n", "2:1767225600 v=2;3:1767225660 v=2;"},
		{"months of long ago", "time,v\n315532800,2\n318211200,2\n320716800,2\n", "2:315532800 v=2;3:318211200 v=2;4:320716800 v=2;"},
		{"thousands between tabs", "time\tv\tw\n2026-01-01 00:00:00\t1,234\t5\n", "2:1767225600 w=5;"},
		{"numbered columns", ",0,1,2\n0,5,6,7\n1,5,6,8\n", "2:0 0=5 1=6 2=7;3:60 0=5 1=6 2=8;"},
		{"no header and slashes", "31/12/2020 10:00,1\n31/12/2020 11:00,2\n", "1:1609408800 c2=1;2:1609412400 c2=2;"},
		{"no header and decimal commas", "1,5;2,5\n1,6;2,4\n", "1:0 c1=1.5 c2=2.5;2:60 c1=1.6 c2=2.4;"},
		{"tabs and decimal commas", "time\tv\n2026-01-01 00:00:00\t1,5\n", "2:1767225600 v=1.5;"},
		{"windows", "\xef\xbb\xbftime,a\r\n2026-01-01 00:00:00,1\r\n", "2:1767225600 a=1;"},
	} {
		got, err := rowsOf(Options{Judge: true}, c.text)
		if err != nil || got != c.want {
			t.Errorf("%s: %q, error %v, want %q", c.name, got, err, c.want)
		}
	}
}

func TestFilesThatCannotBeReadAreRefusedWithTheReason(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"empty", "", "is empty"},
		{"blank lines", "\n \r\n\n", "is empty except for whitespace"},
		{"not a text file", "PK\x03\x05\x00\x00\n", "byte 5 is zero"},
		{"one name twice", "time,a,a\n2026-01-01 00:00:00,1,2\n", "both named"},
		{"names that are none", "a\x1b[1m,b\n1,2\n", `invalid sensor name "a\x1b[1m"`},
		{"no numbers", "time,a\n2026-01-01 00:00:00,x\n", "no numeric columns"},
		{"an old workbook", "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "save it as .xlsx or CSV"},
		{"a web page", "<html><table><tr><td>1</td></tr></table></html>", "web page"},
	} {
		_, err := rowsOf(Options{Judge: true}, c.text)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want %q in it", c.name, err, c.want)
		}
	}
}
