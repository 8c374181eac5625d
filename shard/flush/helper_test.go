package flush

import (
	"context"
	"io"
	"iter"
	"log/slog"
	"math"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/internal/machinetest"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	second    = blocktest.Second
	epoch2026 = blocktest.Epoch
)

var message = blocktest.Message

func quiet() *slog.Logger { return slog.New(slog.NewTextHandler(io.Discard, nil)) }

// entries is a log in memory.
type entries map[uint64][]byte

func (l entries) Data(index, _ uint64) ([]byte, error) { return l[index], nil }
func (entries) Holds(uint64, uint64) (uint64, bool)    { return 1, true }

// rig is a replica without raft: a machine with a log in front of it.
type rig struct {
	tb testing.TB
	*machine.Machine
	term      atomic.Uint64 // in which it leads
	next, seq uint64
	log       entries
}

func newRig(tb testing.TB) *rig {
	log := entries{}
	return &rig{tb: tb, Machine: machinetest.New(machine.Config{Shard: 3, Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New, Log: log}), log: log}
}

// entry appends one entry to the log and applies it.
func (r *rig) entry(data []byte) any {
	r.next++
	r.log[r.next] = data
	answers := make([]any, 1)
	r.Apply([]machine.Entry{{Index: r.next, Term: 1, Data: data}}, answers)
	return answers[0]
}

func (r *rig) Leading() uint64 { return r.term.Load() }

func (r *rig) Call(_ context.Context, entry []byte) (any, error) { return r.entry(entry), nil }

// flusher is one of the rig's rows.
func (r *rig) flusher(cfg Config, local LocalStore, shared SharedStore) *Flusher {
	return New(quiet(), nil, cfg, local, shared).Flusher(3, r.Machine, r)
}

// block applies the messages as the next block.
func (r *rig) block(ms ...telemetry.Message) {
	r.tb.Helper()
	r.seq++
	data := blocktest.Encode(r.tb, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: r.seq, Shard: 3}, ms...)
	if res, ok := r.entry(data).(readings.Result); !ok || res.Status != readings.StatusApplied {
		r.tb.Fatalf("block %d was answered with %+v", r.seq, res)
	}
}

// waiting are the pending blocks.
func (r *rig) waiting() iter.Seq[*machine.Block] { return r.Blocks(0, math.MaxUint64).All() }
