package obs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// said runs f with a logger in simulated time and returns what was written, without times.
func said(t *testing.T, f func(*Log, *slog.Logger)) []string {
	t.Helper()
	var out bytes.Buffer
	synctest.Test(t, func(*testing.T) {
		l := NewLog(&out, Text, slog.LevelInfo)
		f(l, slog.New(l))
		l.Close()
	})
	text := regexp.MustCompile(`(time|since|last)=\S+ ?`).ReplaceAllString(out.String(), "")
	if text == "" {
		return nil
	}
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}

func equal(t *testing.T, got []string, want ...string) {
	t.Helper()
	for i := range got {
		got[i] = strings.TrimSpace(got[i])
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n\t%s\nwant\n\t%s", strings.Join(got, "\n\t"), strings.Join(want, "\n\t"))
	}
}

// TestOutageOfADatabaseIsAFewLines has 64 shards that try again every 1.5 s for two hours.
func TestOutageOfADatabaseIsAFewLines(t *testing.T) {
	got := said(t, func(_ *Log, logger *slog.Logger) {
		logger = logger.With("node", "n0")
		for end := time.Now().Add(2 * time.Hour); time.Now().Before(end); time.Sleep(1500 * time.Millisecond) {
			for shard := range 64 {
				logger.With("shard", shard).Warn("flush", "err", fmt.Errorf("rows of shard %d: refused", shard), "dur", time.Duration(shard))
			}
		}
		time.Sleep(2 * time.Minute)
	})
	if len(got) > 25 {
		t.Errorf("%d lines in two hours", len(got))
	}
	for shard := range atOnceMax {
		if want := fmt.Sprintf("level=WARN msg=flush node=n0 shard=%d err=\"rows of shard %d: refused\" dur=%s", shard, shard, time.Duration(shard)); got[shard] != want {
			t.Errorf("line %d is %s, want %s", shard, got[shard], want)
		}
	}
	equal(t, got[atOnceMax:atOnceMax+2], `level=WARN msg=flush node=n0 shards=8-63 err="rows of shard 63: refused" dur=63ns repeats=56`, `level=WARN msg=flush node=n0 shards=0-63 err="rows of shard 63: refused" dur=63ns repeats=192`)
	equal(t, got[len(got)-1:], fmt.Sprintf(`level=INFO msg="no longer repeating" text=flush node=n0 shards=0-63 err="rows of shard 63: refused" dur=63ns repeats=%d`, 2*60*40*64-atOnceMax))
}

func TestWhatDiffersIsWrittenAtOnce(t *testing.T) {
	got := said(t, func(_ *Log, logger *slog.Logger) {
		for i := range 3 {
			logger.Info("leading shard", "shard", i)
			logger.Error("log segment is damaged", "segment", i)
		}
		logger.Warn("flush", "shard", 1, "err", "refused")
		logger.Warn("flush", "shard", 1, "err", "disk is full")
		logger.WithGroup("a").Warn("flush", "shard", 1, "err", "refused")
		logger.With("b", 1).WithGroup("a").Warn("flush", "shard", 1, "err", "refused")
		logger.Error("flush", "shard", 1, "err", "refused")
		logger.Debug("too much")
	})
	equal(t, got,
		`level=INFO msg="leading shard" shard=0`, `level=ERROR msg="log segment is damaged" segment=0`,
		`level=INFO msg="leading shard" shard=1`, `level=ERROR msg="log segment is damaged" segment=1`,
		`level=INFO msg="leading shard" shard=2`, `level=ERROR msg="log segment is damaged" segment=2`,
		"level=WARN msg=flush shard=1 err=refused", `level=WARN msg=flush shard=1 err="disk is full"`,
		"level=WARN msg=flush a.shard=1 a.err=refused", "level=WARN msg=flush b=1 a.shard=1 a.err=refused",
		"level=ERROR msg=flush shard=1 err=refused")
}

// TestStrangerWhoKnocksIsOneLineAndItsSums: the ports that the system chooses make no new line.
func TestStrangerWhoKnocksIsOneLineAndItsSums(t *testing.T) {
	got := said(t, func(_ *Log, logger *slog.Logger) {
		for i := range 10 {
			addr := fmt.Sprintf("10.0.0.7:%d", 40000+i)
			logger.Warn("refused a connection", "addr", addr, "err", "connection with "+addr+" refused")
			logger.Warn("peer", "peer", "n1", "err", fmt.Sprintf("read tcp 10.0.0.1:%d->10.0.0.2:7400: reset", 40000+i))
			time.Sleep(20 * time.Millisecond)
		}
		time.Sleep(1500 * time.Millisecond)
		logger.Warn("refused a connection", "addr", "10.0.0.8:1", "err", "connection with 10.0.0.8:1 refused") // somebody else
	})
	equal(t, got,
		`level=WARN msg="refused a connection" addr=10.0.0.7:40000 err="connection with 10.0.0.7:40000 refused"`,
		`level=WARN msg=peer peer=n1 err="read tcp 10.0.0.1:40000->10.0.0.2:7400: reset"`,
		`level=WARN msg="refused a connection" addr=10.0.0.7:40009 err="connection with 10.0.0.7:40009 refused" repeats=9`,
		`level=WARN msg=peer peer=n1 err="read tcp 10.0.0.1:40009->10.0.0.2:7400: reset" repeats=9`,
		`level=WARN msg="refused a connection" addr=10.0.0.8:1 err="connection with 10.0.0.8:1 refused"`)
}

// TestExpiredCertificateIsOneLineAndItsSums: the error of package x509 tells the time.
func TestExpiredCertificateIsOneLineAndItsSums(t *testing.T) {
	got := said(t, func(_ *Log, logger *slog.Logger) {
		for range 600 {
			now := time.Now().Format(time.RFC3339)
			logger.Warn("connection refused", "peer", "n1", "err", "certificate has expired: current time "+now+" is after 1999-12-31T00:00:00Z")
			time.Sleep(50 * time.Millisecond)
		}
	})
	if len(got) > 5 {
		t.Errorf("%d lines in half a minute: %q", len(got), got[:6])
	}
}

func TestAFewRepeatsNeedNoLastWord(t *testing.T) {
	got := said(t, func(_ *Log, logger *slog.Logger) {
		logger.Info("connected", "peer", "n1")
		logger.Info("connected", "peer", "n1")
		time.Sleep(5 * time.Minute)
		logger.Info("connected", "peer", "n1")
	})
	line := "level=INFO msg=connected peer=n1"
	equal(t, got, line, line, line)
}

// TestErrorsWithANumberThatGrowsAreSummedUp: "write up to 17", "write up to 18" and so on.
func TestErrorsWithANumberThatGrowsAreSummedUp(t *testing.T) {
	got := said(t, func(_ *Log, logger *slog.Logger) {
		for i := range 5000 {
			logger.Warn("flush", "shard", i%8, "err", fmt.Sprintf("write up to %d: refused", i))
			time.Sleep(50 * time.Millisecond)
		}
	})
	if len(got) > 50 {
		t.Errorf("%d lines in four minutes: %q", len(got), got[len(got)-5:])
	}
}

// TestSumsWaitNoLongerThanTheProcess also floods the memory of lines.
func TestSumsWaitNoLongerThanTheProcess(t *testing.T) {
	lines := 0
	for _, line := range said(t, func(_ *Log, logger *slog.Logger) {
		for i := range 3 * sumsMax {
			logger.Warn("flush", "segment", i)
			logger.Warn("flush", "segment", i)
			logger.Warn("flush", "segment", i)
		}
	}) {
		lines++
		if strings.Contains(line, "repeats=2") {
			lines++
		}
	}
	if lines != 9*sumsMax {
		t.Errorf("%d lines are told, want %d", lines, 9*sumsMax)
	}
}

func TestLevelChangesForAWhile(t *testing.T) {
	got := said(t, func(l *Log, logger *slog.Logger) {
		logger.Debug("0")
		l.SetLevel(slog.LevelDebug, 10*time.Minute)
		time.Sleep(9 * time.Minute)
		logger.Debug("1")
		logger.Debug("1") // never summed up
		l.SetLevel(slog.LevelDebug, 10*time.Minute)
		time.Sleep(9 * time.Minute)
		logger.Debug("2")
		if level, until := l.Level(); level != slog.LevelDebug || time.Until(until) != time.Minute {
			t.Errorf("level %v for %v, want debug for a minute", level, time.Until(until))
		}
		time.Sleep(time.Minute + time.Second)
		logger.Debug("3")
		l.SetLevel(slog.LevelError, 0)
		time.Sleep(time.Hour)
		logger.Warn("4")
	})
	equal(t, got, "level=DEBUG msg=1", "level=DEBUG msg=1", "level=DEBUG msg=2")
}

func TestJSONIsAnObjectALine(t *testing.T) {
	var out bytes.Buffer
	l := NewLog(&out, JSON, slog.LevelInfo)
	logger := slog.New(l).With("node", "n0")
	for range 3 {
		logger.Warn("flush", "shard", 7, "err", errors.New("two\nlines"))
	}
	l.Close()
	var first, second struct {
		Level, Msg, Node, Err string
		Shard, Repeats        int
	}
	lines := strings.Split(out.String(), "\n")
	if len(lines) != 3 || json.Unmarshal([]byte(lines[0]), &first) != nil || json.Unmarshal([]byte(lines[1]), &second) != nil {
		t.Fatalf("log: %s", out.String())
	}
	if second.Repeats != 2 || second.Err != "two\nlines" || second.Shard != 7 {
		t.Errorf("sum: %+v", second)
	}
	if second.Repeats = 0; first != second {
		t.Errorf("%+v and %+v", first, second)
	}
}
