package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

const fleetSize = 24

func deviceName(i int) string { return fmt.Sprint("d", i) }

// fleet is a cluster with a database and devices, whose number of shards changes.
type fleet struct {
	*cluster
	seq     map[telemetry.ShardID]uint64
	rows    int                    // sent
	flushed int                    // of those
	stored  []telemetry.Watermarks // by shard
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{cluster: newCluster(t, "AAAAAAAA"), seq: map[telemetry.ShardID]uint64{}}
	f.Database, f.Feature, f.now = true, feature.Latest, 1e15
	for _, r := range f.shards {
		r.apply(machine.FeatureEntry(feature.Latest))
	}
	for i := range fleetSize {
		f.register(telemetry.ShardOf(deviceName(i), f.Shards), deviceName(i))
	}
	return f
}

func (f *fleet) register(id telemetry.ShardID, name string) {
	add := credentials.Change{Do: credentials.Add, Device: name, Credential: credentials.Credential{Shown: credentials.OfToken(name)}}
	f.shards[id].apply(device.Stamp(credentials.Request([]credentials.Change{add}), f.now))
}

// send gives every device a reading.
func (f *fleet) send() {
	for i := range fleetSize {
		id, b := telemetry.ShardOf(deviceName(i), f.Shards), block.NewBuilder()
		f.now, f.rows, f.seq[id] = f.now+1, f.rows+1, f.seq[id]+1
		b.Add(&telemetry.Message{Device: deviceName(i), Time: f.now, Received: f.now, Readings: []telemetry.Reading{{Sensor: "t", Value: telemetry.FloatValue(1.5)}}})
		data, err := b.Append(nil, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: f.seq[id], Shard: id})
		if err != nil {
			f.t.Fatal(err)
		}
		f.shards[id].apply(data)
	}
}

func (f *fleet) store() {
	f.stored, f.flushed = nil, f.rows
	for _, r := range f.shards {
		r.apply(machine.FlushedEntry(telemetry.LaneLive, uint64(len(r.log)), telemetry.Gap{}))
		f.stored = append(f.stored, r.Progress().Watermarks)
	}
}

// resize changes the number of shards, and calls step after each phase.
func (f *fleet) resize(to uint32, undo bool, step func()) {
	for f.Resizes++; len(f.shards) < int(to); f.Groups++ {
		r := &replica{Machine: newMachine(telemetry.ShardID(len(f.shards))), term: 1}
		r.apply(machine.FeatureEntry(feature.Latest))
		f.shards = append(f.shards, r)
	}
	z := machine.Resize{Attempt: f.Resizes, From: f.Shards, To: to}
	all := func(request []byte) {
		for i, r := range f.shards {
			if r.apply(device.Stamp(request, f.now)); i == 0 {
				step()
			}
		}
		step()
	}
	f.send()
	f.shards[0].apply(device.Stamp(z.Seal(), f.now)) // rejected, because rows are pending
	f.send()
	f.store()
	all(z.Seal())
	for source := range telemetry.ShardID(z.From) {
		for target := range telemetry.ShardID(to) {
			if z.Flows(source, target) {
				answer, err := f.shards[source].Query(machine.Handover, z.Parcel(target, 0))
				piece, unread := machine.ReadPiece(answer)
				if err != nil || unread != nil {
					f.t.Fatal(err, unread)
				}
				f.shards[target].apply(device.Stamp(z.Deliver(source, piece), f.now))
			}
		}
	}
	if step(); undo {
		all(z.Open())
		return
	}
	if f.Shards = to; !slices.Contains(f.Earlier, z.From) {
		f.Earlier = append(slices.Clone(f.Earlier), z.From)
	}
	all(z.Switch(f.Earlier))
}

// nodes are a Target that keeps the states that it is given.
type nodes struct {
	Target
	stored []telemetry.Watermarks
	mu     sync.Mutex
	shards map[telemetry.ShardID]*machine.Machine
}

func (n *nodes) BeginRestore(_ context.Context, q *transfer.Restore) (transfer.Plan, error) {
	stored := make([]telemetry.Watermarks, q.Of.Groups)
	copy(stored, n.stored)
	n.shards = map[telemetry.ShardID]*machine.Machine{}
	return transfer.Plan{Stored: stored, Shards: make([]transfer.Staged, q.Of.Groups)}, nil
}

func (n *nodes) RestoreSnapshot(_ context.Context, to transfer.Target, stream io.Reader) error {
	in, m := transfer.NewReader(stream), machine.New(machine.Config{Shard: to.Shard, Detector: testDetector(), Features: components.New, Log: &replay{}})
	if err := in.First(new(transfer.Seed)); err != nil {
		return err
	}
	_, err := m.Restore(in, func(uint64) {})
	n.mu.Lock()
	defer n.mu.Unlock()
	n.shards[to.Shard] = m
	return err
}

func (*nodes) FinishRestore(context.Context, *transfer.Finish) (transfer.Started, error) {
	return transfer.Started{}, nil
}

// isRestored restores a backup onto a database with the given watermarks and rows, and wants everything that the fleet has.
func (f *fleet) isRestored(repo *Repository, m *Manifest, stored []telemetry.Watermarks, rows int) {
	f.t.Helper()
	n := &nodes{stored: stored}
	if _, err := repo.Restore(f.t.Context(), m, n, RestoreOptions{}); err != nil {
		f.t.Fatal(err)
	}
	behind, changed := rows < f.flushed, 0
	for id, s := range n.shards {
		for b := range s.Blocks(0, math.MaxUint64).All() {
			if int(id) >= len(stored) || b.Lacks(stored[id]) {
				rows += b.AllRows()
			}
		}
		updates, _ := s.Changes()
		changed += len(updates)
	}
	if rows != f.rows || behind && changed != fleetSize {
		f.t.Fatalf("database and shards have %d of %d rows, and %d devices wait for a flush", rows, f.rows, changed)
	}
	for i := range fleetSize {
		s, name := n.shards[telemetry.ShardOf(deviceName(i), f.Shards)], deviceName(i)
		proof := &credentials.Proof{Shown: []credentials.Shown{credentials.OfToken(name)}}
		answer, err := s.Query(credentials.Kind, credentials.Judge(name, proof, f.now))
		if verdict, _ := credentials.ReadVerdict(answer); err != nil || verdict != credentials.Accepted {
			f.t.Fatalf("with %d shards, the token of %s gets verdict %d, %v", f.Shards, name, verdict, err)
		}
	}
	for id, s := range n.shards {
		answers := make([]any, 1)
		if s.Apply([]machine.Entry{{Index: s.Progress().Applied + 1, Term: 2, Data: machine.TimeEntry(f.now, 0)}}, answers); answers[0] != nil {
			f.t.Fatalf("shard %d answers %v", id, answers[0])
		}
	}
}

func TestRestoreHasAllStateInEveryPhaseOfEveryResize(t *testing.T) {
	_, repo := newMemory()
	f, w := newFleet(t), NewWriter(repo, Options{Series: true})
	f.send()
	f.store()
	f.backUp(w)
	first, firstRows := f.stored, f.rows
	check := func() {
		m := f.backUp(w)
		f.isIn(repo)
		f.isRestored(repo, m, first, firstRows)
		f.isRestored(repo, m, f.stored, f.flushed)
	}
	f.resize(1, false, check)
	f.resize(2, true, check)
	f.resize(2, false, check)
	f.send()
	m := f.backUp(w)
	f.store()
	f.isRestored(repo, m, f.stored, f.flushed) // ahead

	f.resize(3, false, func() {}) // the new shard has flushed rows before any backup sees it
	f.send()
	f.store()
	check()
	f.resize(4, false, check)
}

// Release 0e649e7 began a shard that a split had added with a snapshot, not with its first entry.
func TestSplitWithoutAnEmptyBaseIsRefusedOnlyIfRowsAreMissing(t *testing.T) {
	for _, rowsMissing := range []bool{false, true} {
		_, repo := newMemory()
		f, w := newFleet(t), NewWriter(repo, Options{Series: true})
		f.store()
		f.backUp(w)
		before := f.stored
		if f.resize(3, false, func() {}); rowsMissing {
			f.send()
		}
		f.store()
		m := f.backUp(w)
		if m.Shards[2].Bases = m.Shards[2].Bases[1:]; !rowsMissing {
			f.isRestored(repo, m, before, 0)
		} else if _, err := repo.Restore(t.Context(), m, &nodes{stored: before}, RestoreOptions{}); err == nil || !strings.Contains(err.Error(), "rows of 1 of 3 shards are missing") {
			t.Errorf("restore: %v", err)
		}
	}
}

func TestMisplacedDeviceIsRefusedByVerifyAndRestore(t *testing.T) {
	_, repo := newMemory()
	f := newFleet(t)
	f.register(1-telemetry.ShardOf("stray", 2), "stray")
	m := f.backUp(NewWriter(repo, Options{}))
	if v, err := repo.Verify(t.Context(), m, nil); err != nil || len(v.Problems) != 1 || !strings.Contains(v.Problems[0], `credentials belong to other shards, for example "stray"`) {
		t.Errorf("verify: %q, %v", v.Problems, err)
	}
	if _, err := repo.Restore(t.Context(), m, &nodes{}, RestoreOptions{}); !errors.As(err, new(*machine.MisplacedError)) {
		t.Errorf("restore: %v", err)
	}
	if done, err := repo.Restore(t.Context(), m, &nodes{}, RestoreOptions{AllowMisplaced: true}); err != nil || len(done.Notes) != 1 {
		t.Errorf("restore with AllowMisplaced: %q, %v", done.Notes, err)
	}
}

func TestStateMismatchNamesTheComponent(t *testing.T) {
	_, repo := newMemory()
	f, w := newFleet(t), NewWriter(repo, Options{})
	f.backUp(w)
	id := telemetry.ShardOf("late", 2)
	f.register(id, "late")
	log := f.shards[id].log
	log[len(log)-1].Data = machine.TimeEntry(f.now, 0)
	m := f.backUp(w)
	if _, err := repo.Restore(t.Context(), m, &nodes{}, RestoreOptions{}); err == nil || !strings.Contains(err.Error(), "they differ in credentials") {
		t.Errorf("restore: %v", err)
	}
}

func TestUnflushedReplayIsComparedWithTheFlushedOne(t *testing.T) {
	_, repo := newMemory()
	f, w := newFleet(t), NewWriter(repo, Options{})
	f.backUp(w)
	f.resize(1, false, func() {})
	m := f.backUp(w)
	logs, err := repo.spoolLogs(t.Context(), m)
	if err != nil {
		t.Fatal(err)
	}
	defer logs.close()
	flushed, err := repo.replay(t.Context(), m, logs, 0, &m.Shards[0].Bases[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	defer flushed.Close()
	for _, e := range f.shards[0].log { // as if the shard had never been sealed
		flushed.rejected[e.Index] = true
	}
	if _, err := repo.replay(t.Context(), m, logs, 0, &m.Shards[0].Bases[0], &flushed.outcome); err == nil || !strings.Contains(err.Error(), "credentials") {
		t.Errorf("replay without the seal: %v", err)
	}
}

// rollBack takes the last entries of a shard back, and gives their indexes and terms to others.
func (c *cluster) rollBack(id telemetry.ShardID, lost int) {
	c.recover(id, lost)
	c.shards[id].term--
	c.work(lost + 1)
}

func TestLogsOfAnotherHistoryAreNotChained(t *testing.T) {
	for _, parentHasMarks := range []bool{true, false} {
		_, repo := newMemory()
		c, w := newCluster(t, "AAAAAAAA"), NewWriter(repo, Options{Series: true})
		c.marks = parentHasMarks
		c.backUp(w)
		c.work(10)
		c.backUp(w)
		c.rollBack(0, 8)
		c.marks = true
		made, err := w.Backup(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		if s := made.Shards[0]; len(s.Bases) != 1 || s.Bases[0].Index != s.Index || parentHasMarks != slices.Equal(made.Diverged, []telemetry.ShardID{0}) {
			t.Errorf("parent has marks: %v; shard 0 is %+v, and %v have diverged", parentHasMarks, s, made.Diverged)
		}
		c.isIn(repo)
	}
}

func TestEntriesOfAFailedPassYieldToLaterOnes(t *testing.T) {
	_, repo := newMemory()
	f, w := newFleet(t), NewWriter(repo, Options{Series: true})
	f.marks = true
	f.backUp(w)
	for i := 0; len(f.shards[0].log) < int(w.draft.Shards[0].Index)+4; i++ {
		f.register(telemetry.ShardOf(fmt.Sprint("lost", i), 2), fmt.Sprint("lost", i))
	}
	f.shards[0].failAfter = w.draft.Shards[0].Index + 1
	if m := f.backUp(w); len(m.Lacks) != 1 {
		t.Fatalf("it lacks %q", m.Lacks)
	}
	f.rollBack(0, 4)
	f.backUp(w)
	f.isIn(repo)
}

func TestSeriesFollowsARollbackOfSettingsAndOfASplit(t *testing.T) {
	_, repo := newMemory()
	f, w := newFleet(t), NewWriter(repo, Options{Series: true})
	f.resize(3, false, func() {})
	f.backUp(w)
	f.send()
	f.backUp(w)
	f = newFleet(t)
	f.SettingsSum = 7
	var c contents
	if err := repo.getDocument(t.Context(), f.backUp(w).Contents, &c); err != nil || c.Settings["policies"]["sum"] != "7" {
		t.Errorf("settings: %v, %v", c.Settings, err)
	}
	f.isIn(repo)
}

func TestShardWithoutALeaderStopsNoBackupWhileAResizeWaits(t *testing.T) {
	_, repo := newMemory()
	c, w := newCluster(t, "AAAAAAAA"), NewWriter(repo, Options{Series: true})
	c.backUp(w)
	c.work(1)
	c.Resizes, c.shards[1].away = 1, true
	if m := c.backUp(w); len(m.Lacks) != 1 || m.Shards[0].Index != 4 {
		t.Errorf("%+v", m)
	}
}

// frozen is a node that sends the head of a response and then nothing.
type frozen struct{ *cluster }

func (frozen) BackupSnapshot(context.Context, transfer.Source) (io.ReadCloser, error) {
	r, _ := io.Pipe()
	return r, nil
}

func TestFrozenNodeFailsTheBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, repo := newMemory()
		if _, err := NewWriter(repo, Options{}).Backup(t.Context(), frozen{newCluster(t, "AAAAAAAA")}); !errors.Is(err, errStalled) {
			t.Errorf("%v", err)
		}
	})
}
