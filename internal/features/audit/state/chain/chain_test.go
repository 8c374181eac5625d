package chain

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
)

const day = int64(24 * time.Hour / time.Microsecond)

// rig is a component with a log of its own.
type rig struct {
	*State
	t     *testing.T
	index uint64
	now   int64
}

func newRig(t *testing.T) *rig { return &rig{State: New(), t: t, now: 1000 * day} }

func (r *rig) apply(request []byte) error {
	r.t.Helper()
	e, err := device.ReadEntry(device.Stamp(request, r.now))
	if err != nil {
		r.t.Fatal(err)
	}
	r.index++
	_, err = r.Apply(device.At{Index: r.index, Now: e.Now, Level: feature.Audit}, e.Body)
	return err
}

func (r *rig) add(from, n uint64, l Log, size int) {
	r.t.Helper()
	var list []Record
	for i := range n {
		list = append(list, Record{from + i, l, fmt.Appendf(nil, `{"n":%d,"text":"%s"}`, from+i, strings.Repeat("x", size))})
	}
	if err := r.apply(Append("n1", from, list)); err != nil {
		r.t.Fatal(err)
	}
}

// lines are those of a log, as users get them.
func (r *rig) lines(l Log, after uint64) Lines {
	r.t.Helper()
	var out Lines
	for {
		b, err := r.Query(&sync.Mutex{}, AskLines(l, after, 0, 50_000))
		if err != nil {
			r.t.Fatal(err)
		}
		part, err := ReadLines(b)
		if err != nil {
			r.t.Fatal(err)
		}
		out = Lines{part.First, part.Last, append(out.Lines, part.Lines...)}
		if len(part.Lines) == 0 {
			return out
		}
		after = max(after+1, part.First) + uint64(len(part.Lines)) - 1
	}
}

func (r *rig) extents(upTo map[string]uint64) []auditlog.Extent {
	r.t.Helper()
	b, err := r.Query(&sync.Mutex{}, AskVerify(upTo))
	if err != nil {
		r.t.Fatal(err)
	}
	out, err := ReadExtents(b)
	if err != nil {
		r.t.Fatal(err)
	}
	return out
}

func check(lines ...[]byte) *Check {
	var c Check
	_ = c.Read("file", bytes.NewReader(append(bytes.Join(lines, []byte("\n")), '\n')))
	return &c
}

func TestARecordCountsOnce(t *testing.T) {
	r := newRig(t)
	r.add(1, 3, Acts, 10)
	r.add(1, 5, Acts, 10) // it did not hear that three are there
	out := r.apply(Append("n2", 1, []Record{{1, Acts, []byte(`{"n":1}`)}}))
	if out != nil {
		t.Fatal(out)
	}
	// 7 is late: its act took long.
	for _, n := range []uint64{8, 7, 8, 7} {
		if err := r.apply(Append("n1", 7, []Record{{n, Acts, []byte(`{}`)}})); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.apply(Append("n1", 9, nil)); err != nil {
		t.Fatal(err)
	}
	if err := r.apply(Append("n1", 7, []Record{{7, Acts, []byte(`{}`)}})); err != nil {
		t.Fatal(err)
	}
	if got := r.lines(Acts, 0); len(got.Lines) != 8 || got.Last != 8 {
		t.Errorf("%d records, want 8", len(got.Lines))
	}
	if n := len(r.sources[0].above) + len(r.sources[1].above); n > 1 {
		t.Errorf("%d numbers are remembered", n)
	}
}

func TestWhatIsNoRecordChangesNothing(t *testing.T) {
	r := newRig(t)
	for _, bad := range []Record{{1, logs, []byte(`{}`)}, {1, Acts, []byte(`x`)}, {1, Acts, []byte("{\n}")}, {1, Acts, make([]byte, BodyBytesMax+1)}} {
		if err := r.apply(Append("n1", 1, []Record{{2, Acts, []byte(`{}`)}, bad})); err == nil || !r.Empty() {
			t.Errorf("%.10q in log %d: %v", bad.Body, bad.Log, err)
		}
	}
	if err := r.apply(append(Append("n1", 1, nil)[:6], 0xff)); err == nil {
		t.Error("half a request is applied")
	}
}

func TestOldRecordsGoAndTheRestCanBeChecked(t *testing.T) {
	r := newRig(t)
	if err := r.apply(Limit(Limits{Bytes: 1 << 20, Age: 10 * 24 * time.Hour})); err != nil {
		t.Fatal(err)
	}
	r.add(1, 1, Acts, 10)
	for i := range uint64(20) {
		r.add(2+i*200, 200, Refusals, 200)
	}
	refusals := r.lines(Refusals, 0)
	if refusals.First == 1 || refusals.Last != 4000 || len(refusals.Lines) != int(refusals.Last-refusals.First+1) || r.logs[Refusals].size > 1<<18 {
		t.Errorf("refusals %d to %d, %d lines, %d bytes", refusals.First, refusals.Last, len(refusals.Lines), r.logs[Refusals].size)
	}
	if c := check(refusals.Lines...); len(c.Breaks) > 0 {
		t.Error(c.Breaks)
	}
	if acts := r.lines(Acts, 0); len(acts.Lines) != 1 {
		t.Error("refusals have pushed out an act")
	}
	for _, e := range r.extents(nil) {
		if e.Wrong != "" {
			t.Error(e)
		}
	}
	if r.now += 11 * day; !r.Due(r.now, 0) {
		t.Fatal("nothing is too old")
	}
	r.Tick(device.At{Now: r.now}, 0)
	if r.Due(r.now, 0) {
		t.Error("the clock is needed for ever")
	}
	r.add(10_000, 1, Acts, 10)
	acts := r.lines(Acts, 0)
	if acts.First != 2 || len(acts.Lines) != 1 || !strings.Contains(string(acts.Lines[0]), r.extents(nil)[Acts].Before) {
		t.Errorf("%+v: numbers and hashes go on behind what was let go", acts)
	}
}

func TestASnapshotIsTheSameOnAllReplicas(t *testing.T) {
	r := newRig(t)
	for i := range uint64(5) {
		r.add(1+i*100, 100, Log(i%3), 300)
	}
	write := func(s *State) []byte {
		var b bytes.Buffer
		v, _ := s.View(&sync.Mutex{}, feature.Audit)
		if err := v.Write(device.Writer{W: &b}); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	before := write(r.State)
	view, _ := r.View(&sync.Mutex{}, feature.Audit)
	fresh := New()
	if err := fresh.Restore(1, device.Reader{R: bytes.NewReader(before)}); err != nil {
		t.Fatal(err)
	}
	other := &rig{State: fresh, t: t, now: r.now}
	for _, x := range []*rig{r, other} {
		x.add(501, 1000, Acts, 100)
	}
	if a, b := write(r.State), write(fresh); !bytes.Equal(a, b) {
		t.Error("a restored replica differs")
	}
	var late bytes.Buffer
	if err := view.Write(device.Writer{W: &late}); err != nil || !bytes.Equal(late.Bytes(), before) {
		t.Errorf("a view has changed: %v", err)
	}
	packed := 0
	for i := range r.logs {
		for _, b := range r.logs[i].blocks {
			packed += len(b.bodies)
		}
	}
	t.Logf("%d bytes in memory for %d of lines", packed, r.logs[0].size+r.logs[1].size+r.logs[2].size)
}

// TestAReplicaFindsWhatIsNotAsItWasWritten: its memory and its disk are not above suspicion.
func TestAReplicaFindsWhatIsNotAsItWasWritten(t *testing.T) {
	r := newRig(t)
	r.add(1, 500, Acts, 300)
	whole := r.extents(nil)[Acts]
	if at := r.extents(map[string]uint64{"acts": 250})[Acts]; whole.Wrong != "" || at.Last != 250 || at.Hash == whole.Hash {
		t.Fatalf("%+v, %+v", whole, at)
	}
	for i, b := range r.logs[Acts].blocks {
		c := *b
		plain, _ := b.unpack()
		c.bodies, c.packed = bytes.Replace(plain, []byte("xxx"), []byte("xyx"), 1), false
		r.logs[Acts].blocks[i] = &c
		if got := r.extents(nil)[Acts]; got.Wrong == "" {
			t.Errorf("a change in block %d is not found", i)
		}
		r.logs[Acts].blocks[i] = b
	}
}

func TestCheckNamesWhatIsWrong(t *testing.T) {
	r := newRig(t)
	r.add(1, 6, Acts, 5)
	r.add(7, 2, Refusals, 5)
	all, others := r.lines(Acts, 0).Lines, r.lines(Refusals, 0).Lines
	pick := func(order ...int) (out [][]byte) {
		for _, n := range order {
			out = append(out, all[n-1])
		}
		return out
	}
	changed := pick(1, 2, 3, 4, 5, 6)
	changed[2] = bytes.Replace(changed[2], []byte("xxxxx"), []byte("xxxxy"), 1)
	for _, c := range []struct {
		what  string
		lines [][]byte
		want  string
	}{
		{"whole", append(pick(1, 2, 3, 4, 5, 6), others...), ""},
		{"a part", pick(3, 4, 5), ""},
		{"repeated by an export that was interrupted", pick(1, 2, 3, 2, 3, 4), ""},
		{"removed", pick(1, 2, 4, 5), "line 3: acts record 3 is missing"},
		{"several removed", pick(1, 5, 6), "line 2: acts records 2 to 4 are missing"},
		{"reordered", pick(1, 3, 2, 4), "record 2 comes after 3"},
		{"changed", changed, "acts record 3 was changed"},
		{"changed in a copy", append(pick(1, 2, 3, 4), changed[2]), "appears twice with different content"},
		{"foreign", append(pick(1), []byte(`{"a":1}`)), "line 2: not an audit log record"},
	} {
		got := check(c.lines...).Breaks
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) == 0 || !strings.Contains(strings.Join(got, "\n"), c.want)) {
			t.Errorf("%s: %q, want %q", c.what, got, c.want)
		}
	}
	var c Check
	for i, part := range [][]byte{all[0], all[1][:20]} {
		if i == 0 {
			part = append(bytes.Clone(part), '\n')
		}
		_ = c.Read(fmt.Sprint(i), bytes.NewReader(part))
	}
	if len(c.Breaks) != 2 || !strings.Contains(c.Breaks[1], "1, line 1: the last line is incomplete") {
		t.Errorf("a file that was cut: %q", c.Breaks)
	}
}

// TestTheFormOfALineStays: strangers compute the hashes by it.
func TestTheFormOfALineStays(t *testing.T) {
	r := newRig(t)
	r.add(1, 2, Acts, 0)
	const want = `{"chain":{"log":"acts","seq":1,"prev":"0000000000000000000000000000000000000000000000000000000000000000"},"n":1,"text":""}
{"chain":{"log":"acts","seq":2,"prev":"278b4a92d033a2e688d0d2f2dca2ab4d5b8c36a5af13340fa5dac330d84c4358"},"n":2,"text":""}`
	if got := string(bytes.Join(r.lines(Acts, 0).Lines, []byte("\n"))); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func FuzzApply(f *testing.F) {
	f.Add(Append("n1", 1, []Record{{1, Acts, []byte(`{"a":1}`)}})[3:])
	f.Add(Limit(DefaultLimits)[3:])
	f.Fuzz(func(t *testing.T, body []byte) {
		s := New()
		_, _ = s.Apply(device.At{Index: 1, Now: 1, Level: feature.Audit}, body)
		_, _ = s.Query(&sync.Mutex{}, body)
		for _, e := range (&rig{State: s, t: t}).extents(nil) {
			if e.Wrong != "" {
				t.Error(e)
			}
		}
	})
}
