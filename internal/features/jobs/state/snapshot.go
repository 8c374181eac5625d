package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

// Empty implements device.Sparse.
func (s *State) Empty() bool { return len(s.jobs) == 0 && len(s.gone) == 0 }

type view struct {
	jobs []jobView
	gone []uint64
	all  *tree
}

type jobView struct {
	job *job // of which only what never changes is read
	progress
	executions int
	definition Definition // a Retarget changes the original
}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	v := &view{jobs: make([]jobView, len(s.jobs)), gone: slices.Clone(s.gone), all: s.all.Clone()}
	for i, j := range s.jobs {
		v.jobs[i] = jobView{j, j.progress, j.counts.Total(), *j.Definition}
	}
	return v, 1
}

// Release implements device.View.
func (v *view) Release() {}

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	b := wire.AppendUint(wire.AppendUint(nil, uint64(len(v.jobs))), uint64(len(v.gone)))
	for _, n := range v.gone {
		b = wire.AppendUint(b, n)
	}
	if err := w.Section(b); err != nil {
		return err
	}
	for i := range v.jobs {
		if err := v.writeJob(w, &v.jobs[i]); err != nil {
			return err
		}
	}
	return nil
}

func (v *view) writeJob(w device.Writer, j *jobView) error {
	definition, err := json.Marshal(&j.definition)
	if err != nil {
		return err
	}
	b := wire.AppendString(wire.AppendUint(nil, j.job.number), definition)
	b = append(wire.AppendBool(wire.AppendUint(b, j.control.Revision), j.control.Hold), byte(j.control.Stop))
	b = wire.AppendUint(wire.AppendUint(b, uint64(j.control.Granted)), uint64(j.credit))
	b = wire.AppendBool(wire.AppendString(wire.AppendUint(b, uint64(j.cursor)), j.after), j.resolved)
	if err := w.Section(wire.AppendUint(b, uint64(j.executions))); err != nil {
		return err
	}
	list := make([]*execution, 0, j.executions)
	each(v.all, j.job, "", func(e *execution) bool { list = append(list, e); return true })
	return w.Records(uint32(len(list)), func(b []byte, i uint32) []byte {
		e := list[i]
		b = wire.AppendBool(e.append(wire.AppendString(b, e.device)), e.earlier != nil)
		if e.earlier != nil {
			b = e.earlier.append(b)
		}
		return b
	}, func(uint32) {})
}

func (e *execution) append(b []byte) []byte {
	b = wire.AppendBool(append(b, byte(e.status), byte(e.cause), e.failures, e.timeouts), e.claimed)
	for _, n := range [...]uint64{uint64(e.number), uint64(e.version), e.order, e.nonce, e.key} {
		b = wire.AppendUint(b, n)
	}
	for _, t := range [...]int64{e.queued, e.started, e.updated, e.step} {
		b = wire.AppendInt(b, t)
	}
	return wire.AppendString(wire.AppendString(b, e.details), e.before)
}

func readExecution(in *wire.Reader, j *job, id string) *execution {
	e := &execution{
		job: j, device: id, rank: rankOf(j.number, id),
		status: Status(in.Byte()), cause: cause(in.Byte()), failures: in.Byte(), timeouts: in.Byte(), claimed: in.Bool(),
		number: uint32(in.Uint()), version: uint32(in.Uint()), order: in.Uint(), nonce: in.Uint(), key: in.Uint(),
		queued: in.Int(), started: in.Int(), updated: in.Int(), step: in.Int(), details: in.String(), before: in.String(),
	}
	if e.status < Waiting || e.status > Removed || int(e.cause) >= len(causeTexts) {
		in.Fail()
	}
	return e
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	var jobs uint64
	err := r.Section("list of jobs", func(in *wire.Reader) error {
		jobs = in.Uint()
		for range in.Count(1) {
			s.gone = append(s.gone, in.Uint())
		}
		return nil
	})
	for ; jobs > 0 && err == nil; jobs-- {
		err = s.restoreJob(r)
	}
	s.changes = 0
	return err
}

func (s *State) restoreJob(r device.Reader) error {
	var j *job
	var executions uint32
	err := r.Section("job", func(in *wire.Reader) (err error) {
		number, d := in.Uint(), new(Definition)
		if err := json.Unmarshal(in.Blob(), d); err != nil {
			return err
		}
		if j, err = newJob(number, d); err != nil {
			return err
		}
		if s.byID[j.ID] != nil || len(s.jobs) > 0 && s.jobs[len(s.jobs)-1].number >= number {
			return fmt.Errorf("%s is duplicated or out of order", j.ID)
		}
		j.control = Control{Revision: in.Uint(), Hold: in.Bool(), Stop: Stop(in.Byte()), Granted: int(in.Uint())}
		j.credit, j.cursor, j.after, j.resolved = int(in.Uint()), targets.Cursor(in.Uint()), in.String(), in.Bool()
		executions = uint32(in.Uint())
		return nil
	})
	if err != nil {
		return err
	}
	s.jobs, s.byID[j.ID] = append(s.jobs, j), j
	last := ""
	return r.Records("executions of job "+j.ID, executions, func(in *wire.Reader, _ uint32) error {
		e := readExecution(in, j, in.String())
		if in.Bool() {
			e.earlier = readExecution(in, j, e.device)
		}
		if in.Err() != nil {
			return in.Err()
		}
		if e.device <= last {
			return errors.New("out of order")
		}
		last = e.device
		s.store(nil, e)
		return nil
	})
}
