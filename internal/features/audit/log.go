package audit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard/device"
)

// Log takes the records of a node.
type Log struct {
	logger *slog.Logger
	node   string
	spool  *spool
	wake   chan struct{}

	refusals refusals

	mu      sync.Mutex
	behind  time.Time // since when records wait for the shard; zero: they do not
	why     error
	trouble error // of the local disk
}

// Open opens the log of a node, with what an earlier start has not sent. It can be used after an error, too: Begin
// refuses then, and Troubles says why.
func Open(logger *slog.Logger, disk vfs.FS, dir, node string) *Log {
	return OpenEncrypted(logger, disk, dir, node, nil)
}

// OpenEncrypted is Open for a node that has encryption keys.
func OpenEncrypted(logger *slog.Logger, disk vfs.FS, dir, node string, keys *atrest.Keyring) *Log {
	l := &Log{logger: logger, node: node, wake: make(chan struct{}, 1)}
	l.refusals.init()
	l.spool, l.trouble = openSpool(disk, dir, keys)
	if l.trouble != nil {
		l.spool.failed = l.trouble
		logger.Error("cannot write audit records; this node will reject operator actions", "err", l.trouble)
	}
	l.tell()
	return l
}

// Entry is an act that has begun.
type Entry struct {
	log    *Log
	entry  *entry
	record Record
}

// Begin returns when an act is on the local disk. It may happen then, and not after an error.
func (l *Log) Begin(a Act) (*Entry, error) {
	if l == nil {
		return nil, nil
	}
	e := &Entry{log: l, record: a.record(l.node, time.Now())}
	var upTo uint64
	var err error
	if e.entry, upTo, err = l.spool.add(a.Log, e.unended(), false, false); err == nil {
		err = l.spool.sync(upTo)
	}
	if err != nil {
		l.failed(err)
		return nil, fmt.Errorf("it cannot be recorded in the audit log: %w", err)
	}
	return e, nil
}

// Detail adds what has become known of an act, before it happens. It does not wait for the disk.
func (e *Entry) Detail(details map[string]string) {
	if e == nil {
		return
	}
	a := Act{Details: details}
	added := a.record("", time.Time{}).Details
	if added == nil { // all of them are empty
		return
	}
	maps.Copy(added, e.record.Details)
	e.record.Details = added
	if err := e.log.spool.change(e.entry, e.unended(), false); err != nil {
		e.log.failed(err)
	}
}

// unended is what is recorded if the node stops now.
func (e *Entry) unended() []byte {
	r := e.record
	r.Outcome, r.Cause = Unknown, "the node stopped before the action finished"
	return r.body()
}

// End says how the act went.
func (e *Entry) End(o Outcome, cause string) {
	if e == nil {
		return
	}
	e.record.Outcome, e.record.Cause = o, cut(obs.OneLine(cause))
	if err := e.log.spool.change(e.entry, e.record.body(), true); err != nil {
		e.log.failed(err)
	}
	e.log.tell()
}

// Record notes what has happened, or failed to. It survives the end of the process, and a power loss a moment later.
func (l *Log) Record(a Act, err error) {
	if l == nil {
		return
	}
	r := a.record(l.node, time.Now())
	r.Outcome = OutcomeOf(err)
	if err != nil {
		r.Cause = cut(obs.OneLine(err.Error()))
	}
	if _, _, err := l.spool.add(a.Log, r.body(), true, false); err != nil {
		l.failed(err)
		l.logger.Error("cannot write audit record", "action", a.Action, "target", a.Target, "who", a.Who.Name, "err", err)
	}
	l.tell()
}

// OutcomeOf judges an error by whose mistake it is.
func OutcomeOf(err error) Outcome {
	switch {
	case err == nil:
		return Done
	case errors.Is(err, device.ErrInvalid), errors.Is(err, device.ErrNotFound):
		return Refused
	}
	return Failed
}

func (l *Log) failed(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trouble = err
}

// tell wakes Run.
func (l *Log) tell() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

const (
	batchMax      = 512
	batchBytesMax = 256 << 10
	retryMax      = 10 * time.Second
	// behindMax is how long records may wait before somebody should know.
	behindMax = time.Minute
)

// ErrNotYet says that the cluster cannot take records for now, and that this is no trouble: it does not exist yet.
var ErrNotYet = errors.New("the cluster has no audit log yet")

// Run sends records to the shard of the log until ctx ends. send returns when the shard has applied a request, and is
// repeated until then.
func (l *Log) Run(ctx context.Context, send func(ctx context.Context, request []byte) error) {
	sums := time.NewTicker(sumEvery)
	defer sums.Stop()
	pause := time.Duration(0)
	for {
		again := (<-chan time.Time)(nil)
		if pause > 0 {
			again = time.After(pause)
		}
		select {
		case <-ctx.Done():
			return
		case <-sums.C:
			l.sumUp(time.Now())
		case <-l.wake:
		case <-again:
		}
		for ctx.Err() == nil {
			floor, list := l.spool.batch(batchMax, batchBytesMax)
			if len(list) == 0 {
				l.late(nil)
				pause = 0
				break
			}
			err := send(ctx, chain.Append(l.spool.source, floor, list))
			if errors.Is(err, device.ErrInvalid) {
				l.logger.Error("audit records dropped", "records", len(list), "err", err)
				err = nil
			}
			if err != nil {
				l.late(err)
				pause = retry.Next(pause, 100*time.Millisecond, retryMax)
				break
			}
			if err := l.spool.sent(list); err != nil {
				l.failed(err)
			}
			pause = 0
		}
	}
}

// late notes since when the shard does not take records.
func (l *Log) late(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil, errors.Is(err, ErrNotYet):
		l.behind, l.why = time.Time{}, nil
	case l.behind.IsZero():
		l.behind = time.Now()
		fallthrough
	default:
		l.why = err
	}
}

// Troubles say what keeps records away.
func (l *Log) Troubles() (out []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.trouble != nil {
		out = append(out, fmt.Sprintf("operator actions are rejected because they cannot be recorded in the audit log: %s: use another node, and restart this one once its disk is healthy", obs.OneLine(l.trouble.Error())))
	}
	if !l.behind.IsZero() && time.Since(l.behind) > behindMax {
		out = append(out, fmt.Sprintf("audit records have been queued on this node since %s: %s", l.behind.UTC().Format(time.RFC3339), obs.OneLine(l.why.Error())))
	}
	return out
}

// Close keeps what is not sent for the next start. Run has ended.
func (l *Log) Close() error {
	l.sumUp(time.Now())
	return l.spool.close()
}
