package influx

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/series"
)

// outcome describes the messages, rejections and unmatched series of a body, and counts the messages that were plain.
func outcome(t *testing.T, body string, direct bool) (described []string, plain int) {
	unmatched := 0
	r := NewReader(strings.NewReader(body), series.Rule{
		DeviceLabels: []string{"name", "host"}, Device: "db", Attributes: []string{"site", "host", "fleet.group"},
		Unmatched: func(iter.Seq2[[]byte, []byte]) { unmatched++ },
	}, Nanosecond)
	var decoded []telemetry.Message
	for {
		p := telemetry.Publish{Received: 7}
		if direct {
			decoded, _, _ = r.NextMessages(decoded)
			p.Decoded = decoded
			plain += len(decoded)
		}
		var err error
		if len(decoded) == 0 {
			if p.Payload, _, err = r.Next(nil); err != nil {
				return append(described, fmt.Sprint(r.Rejected()), fmt.Sprint(unmatched, err)), plain
			}
		}
		messages, err := p.Messages(testScanner, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range messages {
			described = append(described, fmt.Sprint(m))
		}
	}
}

var testScanner = telemetry.NewScanner()

func agree(t *testing.T, body string) (plain int) {
	t.Helper()
	want, _ := outcome(t, body, false)
	got, plain := outcome(t, body, true)
	if !slices.Equal(got, want) {
		t.Fatalf("%q gives\n%q, want\n%q", body, got, want)
	}
	return plain
}

const plainLines = `readings,site=South,name=truck_0,host=h latitude=52.31854,grade=0,status=-3i 1451606400000000000
readings,site=North,name=truck/1,host=i grade=0.30000000000000004,latitude=-0,status=3u 1451606400000000000
cpu,host=web1,cpu=cpu0 value=98.50,up=t
cpu,host=web1,cpu=cpu1 value=1,up=FALSE 1451606410000000001
cpu,cpu=cpu1,fleet.group=a value=1
m a=1,b=2`

func TestCommonLinesArePlain(t *testing.T) {
	if plain := agree(t, plainLines); plain != 6 {
		t.Errorf("%d lines are plain, want 6", plain)
	}
}

func TestABodyMayHaveMoreShapesThanAreCached(t *testing.T) {
	var body strings.Builder
	for i := range cachedMax {
		fmt.Fprintf(&body, "m,name=d,core=%d a=%d,b=2\n", i%(cachedMax/2), i)
	}
	if plain := agree(t, body.String()); plain != cachedMax {
		t.Errorf("%d lines are plain, want %d", plain, cachedMax)
	}
}

func TestAlteredLinesMeanTheSameOnBothPaths(t *testing.T) {
	pieces := append(strings.Split(" ,=\\\"#\r\n\t.-+0e9iut{}~é\x00\xff", ""),
		"", ",grade=1", ",a=3", ",name=x", ",site=y", ",Quality=0x80000000", ",Quality=1", `,s="on"`, "9007199254740993", "e400",
		strings.Repeat("x", 110), strings.Repeat("/", 50), strings.Repeat("y", 130))
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		at := rng.IntN(len(plainLines) + 1)
		agree(t, plainLines[:at]+pieces[rng.IntN(len(pieces))]+plainLines[min(len(plainLines), at+rng.IntN(3)):])
	}
}

func FuzzBothPathsAgree(f *testing.F) {
	for line := range strings.Lines(plainLines) {
		f.Add(line + line)
	}
	f.Fuzz(func(t *testing.T, body string) { agree(t, body) })
}

func TestSubscribersGetTheSameJSONOnBothPaths(t *testing.T) {
	rule := series.Rule{DeviceLabels: []string{"name"}, Device: "db", Attributes: []string{"site", "host"}}
	want, _, _ := NewReader(strings.NewReader(plainLines), rule, Nanosecond).Next(nil)
	var p telemetry.Publish
	p.Decoded, _, _ = NewReader(strings.NewReader(plainLines), rule, Nanosecond).NextMessages(nil)
	if got := p.JSON(); string(got) != string(want) {
		t.Errorf("got %s, want %s", got, want)
	}
}
