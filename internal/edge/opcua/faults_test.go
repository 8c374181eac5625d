package opcua

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/relay"
	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
)

// seededLine drops, delays, splits or repeats a quarter of the frames in both directions while it is on.
type seededLine struct {
	mu     sync.Mutex
	random *rand.Rand
	on     bool
	faults int
}

func (l *seededLine) set(on bool) (faults int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.on = on
	return l.faults
}

// disturb returns the parts in which a frame is sent, with a pause before each further one.
func (l *seededLine) disturb(frame []byte) [][]byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.on || l.random.IntN(4) > 0 {
		return [][]byte{frame}
	}
	l.faults++
	cut := 1 + l.random.IntN(len(frame)-1)
	return [][][]byte{{}, {nil, frame}, {frame[:cut], frame[cut:]}, {frame, frame}}[l.faults%4]
}

func (l *seededLine) connection() relay.Send {
	pending := map[bool]*bytes.Buffer{true: {}, false: {}}
	return func(to io.Writer, up bool, b []byte) error {
		in := pending[up]
		for in.Write(b); in.Len() >= 8; {
			size := int(binary.LittleEndian.Uint32(in.Bytes()[4:]))
			if in.Len() < size {
				break
			}
			for i, part := range l.disturb(in.Next(size)) {
				time.Sleep(time.Duration(i) * 30 * time.Millisecond)
				if _, err := to.Write(part); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// Each change is stored once and in order, or a gap is reported. The clients share the changes, which take time.
func (p *plant) faultyLine(t *testing.T) {
	p.Do(t, "set Step 0 0")
	want := []string{at(0, 0)}
	var lines []*seededLine
	var checks []func()
	for seed, mode := range []string{"None", "Sign", "None", "SignAndEncrypt"} {
		line := &seededLine{random: rand.New(rand.NewPCG(uint64(seed), 0))}
		address := listen(t, &relay.Relay{Target: p.Ready[0], Each: line.connection})
		c, in := p.run(t, Config{Address: address, SecurityMode: mode, Timeout: edge.Duration{Duration: time.Second}}, "Step")
		in.Await(t, "d/Step", want...)
		lines = append(lines, line)
		checks = append(checks, func() {
			in.Await(t, "d/Step", want[len(want)-1])
			got, expected := in.Series("d/Step"), slices.Clone(want)
			if fieldbustest.HasProblem(c, "data gap") {
				expected = slices.DeleteFunc(expected, func(v string) bool { return !slices.Contains(got, v) })
			}
			if !slices.Equal(got, expected) {
				t.Errorf("seed %d: stored %q, want %q; problems %q", seed, got, expected, c.Problems())
			}
		})
	}
	// A line becomes sound after it has had each kind of fault.
	for step := int64(1); len(lines) > 0; step++ {
		lines = slices.DeleteFunc(lines, func(l *seededLine) bool { return l.set(true) >= 5 && l.set(false) > 0 })
		p.Do(t, "set Step", step, step)
		want = append(want, at(step, step))
	}
	for _, check := range checks {
		check()
	}
}
