package fieldbustest

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	waitMax      = time.Minute
	pollInterval = 10 * time.Millisecond
)

// Intake is an edge.Intake that parses payloads as the agent does. It records each reading under DEVICE/SENSOR as
// VALUE[ STATUS][ @MICROSECONDS], and each attribute under DEVICE#KEY.
type Intake struct {
	// Full blocks Publish.
	Full atomic.Bool

	mu      sync.Mutex
	scanner *telemetry.Scanner
	series  map[string][]string
}

// Now implements edge.Intake.
func (*Intake) Now() int64 { return time.Now().UnixMicro() }

// Release implements edge.Intake.
func (*Intake) Release(_ string, _ uint16, done func(telemetry.Result)) { done(telemetry.Result{}) }

// Forward implements edge.Intake.
func (*Intake) Forward(context.Context, *edge.Packet) error { return errors.ErrUnsupported }

// Publish implements edge.Intake.
func (in *Intake) Publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	for in.Full.Load() {
		if !retry.Wait(ctx, pollInterval) {
			done(telemetry.Result{Refusal: telemetry.RefusalQuota})
			return
		}
	}
	p.Received = in.Now()
	in.mu.Lock()
	if in.scanner == nil {
		in.scanner = telemetry.NewScanner()
	}
	messages, err := p.Messages(in.scanner, nil)
	var result telemetry.Result
	if err != nil {
		result.Refused, result.Reason = 1, err.Error()
	}
	for _, m := range messages {
		if result.Note += m.Note; m.Reason != "" {
			result.Quarantined, result.Reason = 1, m.Reason
		}
		in.record(m)
	}
	in.mu.Unlock()
	done(result)
}

func (in *Intake) record(m telemetry.Message) {
	if in.series == nil {
		in.series = map[string][]string{}
	}
	add := func(name, text string) { in.series[m.Device+name] = append(in.series[m.Device+name], text) }
	for _, r := range slices.Concat(m.Readings, m.Marked) {
		key, text := telemetry.ParseKey(r.Sensor), string(r.Value.AppendJSON(nil))
		if key.IsText {
			text = strconv.Quote(key.Text)
		}
		if text = strings.TrimSpace(text + " " + string(key.Status)); !m.NoTime {
			text += " @" + strconv.FormatInt(m.Time, 10)
		}
		add("/"+key.Sensor, text)
	}
	for _, a := range m.Attributes {
		add("#"+a.Key, a.Value)
	}
}

// Series returns the records under a name.
func (in *Intake) Series(name string) []string {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.series[name])
}

// Await waits until the records under a name end with want.
func (in *Intake) Await(t *testing.T, name string, want ...string) {
	t.Helper()
	var got []string
	if !Eventually(func() bool {
		got = in.Series(name)
		return slices.Equal(got[max(len(got)-len(want), 0):], want)
	}) {
		t.Fatalf("%s is %q, want it to end with %q", name, slices.Compact(got), want)
	}
}

// Eventually reports whether a condition becomes true within a generous time.
func Eventually(condition func() bool) bool {
	for deadline := time.Now().Add(waitMax); time.Now().Before(deadline); time.Sleep(pollInterval) {
		if condition() {
			return true
		}
	}
	return false
}

// Client is a Modbus or OPC UA client.
type Client interface {
	Run(context.Context)
	Problems() []string
}

// Run runs a client until the test ends.
func Run(t *testing.T, c Client) {
	var wg sync.WaitGroup
	wg.Go(func() { c.Run(t.Context()) })
	t.Cleanup(wg.Wait)
}

// HasProblem reports whether one of the client's problems contains text.
func HasProblem(c Client, text string) bool {
	return slices.ContainsFunc(c.Problems(), func(p string) bool { return strings.Contains(p, text) })
}

// AwaitProblems waits for each text to appear in a problem.
func AwaitProblems(t *testing.T, c Client, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !Eventually(func() bool { return HasProblem(c, text) }) {
			t.Fatalf("problems are %q, want %q", c.Problems(), text)
		}
	}
}

// AwaitResolved waits until no problem contains text.
func AwaitResolved(t *testing.T, c Client, text string) {
	t.Helper()
	if !Eventually(func() bool { return !HasProblem(c, text) }) {
		t.Fatalf("problems are %q, want none with %q", c.Problems(), text)
	}
}
