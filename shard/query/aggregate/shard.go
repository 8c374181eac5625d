package aggregate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/shard/query/querymem"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
)

// Devices describes the devices of a shard. Callbacks get positions in ids, in order, and must not keep their lists.
type Devices interface {
	// Select returns the first known devices after an ID, in ascending order.
	Select(ctx context.Context, s Selection, after string, limit int) ([]string, error)
	// Sensors visits each device once. numeric is the subset of the sorted names that has had numbers. complete is false
	// if the device may have further sensors.
	Sensors(ctx context.Context, ids []string, visit func(device int, names, numeric []string, complete bool)) error
	// Attributes visits each device once with its current values. With history, it visits its earliest values and then
	// each change. A missing attribute is empty.
	Attributes(ctx context.Context, ids, names []string, history bool, visit func(device int, from int64, values []string)) error
}

// Shard is the data that one request reads.
type Shard struct {
	Devices Devices
	// Past and Retirements are nil if the source of the devices lacks them.
	Past        Past
	Retirements Retirements
	Source      scan.Source
	// Buckets and BucketsOfMany are nil unless they are cheaper than a scan.
	Buckets       func(context.Context, store.Aggregate) ([]store.Bucket, error)
	BucketsOfMany func(context.Context, *store.AggregateMany) ([]store.DeviceBuckets, error)
	// Admit, unless nil, waits for the turn of a query with so many devices.
	Admit func(ctx context.Context, devices int) (release func(), err error)
}

// request is a shard's part of a query.
type request struct {
	Query
	// Share is the number of rows after which a list of devices ends with the current device.
	Share int
}

// wireRequest is a request as it is sent.
type wireRequest struct {
	request
	// Version11 is always set. Without it, nodes of version 1.3 ignore tagged series and the pieces of rollups.
	Version11 bool
}

// Serve answers a request of Run with frames. The caller can release the allowance before it sends them.
func (s *Shard) Serve(ctx context.Context, body []byte, allowance *querymem.Allowance) (frames [][]byte, err error) {
	var r wireRequest
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&r); err != nil {
		return nil, fmt.Errorf("decode bucket request: %w", err)
	}
	if len(r.Funcs) == 0 || r.Limit < 1 || r.Step < 0 || r.Rank < 0 {
		return nil, fmt.Errorf("invalid bucket request %.200q", body)
	}
	j := &job{evaluator: newEvaluator(r.Query, s, newAccount(ctx, allowance), &outcome{}), share: r.Share}
	if frames, err = j.run(ctx); IsRefusal(err) {
		frames, j.outcome.Refusal = nil, err.Error()
	} else if err != nil {
		return nil, err
	}
	last, err := json.Marshal(j.outcome)
	return append(frames, append([]byte{frameOutcome}, last...)), err
}

// job is one call of Serve.
type job struct {
	*evaluator
	share int
	out   rowEncoder
	table *table // nil unless the query is grouped

	devices, cells int // evaluated so far
}

const (
	// A scan reads only as far as it is consumed. Other batches are read at once, so they start small.
	scanBatch   = 128 << 10
	eagerBatch  = 8 << 10
	batchGrowth = 8
	// statementTime is the goal for one statement, far below the timeout of the database.
	statementTime = time.Second
	// selectedMin devices are selected at once for a list.
	selectedMin = 256
)

func (j *job) run(ctx context.Context) ([][]byte, error) {
	limit := math.MaxInt
	if j.listsDevices() {
		limit = max(j.share, selectedMin)
	}
	ids, err := j.firstDevices(ctx, limit)
	if err != nil {
		return nil, err
	}
	if j.shard.Admit != nil {
		release, err := j.shard.Admit(ctx, len(ids))
		if err != nil {
			return nil, err
		}
		defer release()
	}
	switch {
	case j.Grouped:
		return j.group(ctx, ids)
	case j.Rank > 0:
		err = j.rank(ctx, ids)
	default:
		if err = j.list(ctx, ids, limit); errors.Is(err, errPageFull) {
			j.outcome.More, err = true, nil
		}
	}
	return j.out.frames, err
}

// firstDevices includes the device of the cursor, if it is in this shard.
func (j *job) firstDevices(ctx context.Context, limit int) ([]string, error) {
	switch {
	case j.listsDevices() && j.IDs != nil: // a device that was deleted without its data still has readings
		return slices.DeleteFunc(j.IDs, func(id string) bool { return j.After != nil && id < j.After.Owner }), nil
	case !j.listsDevices():
		return j.selectDevices(ctx, j.Selection, limit)
	case j.After == nil:
		return j.shard.Devices.Select(ctx, j.Selection, "", limit)
	}
	resumed, err := j.shard.Devices.Select(ctx, Selection{IDs: []string{j.After.Owner}}, "", 1)
	if err != nil {
		return nil, err
	}
	ids, err := j.shard.Devices.Select(ctx, j.Selection, j.After.Owner, limit)
	return append(resumed, ids...), err
}

// deliver sets the receiver of devices. A device that fails is omitted with a warning, unless the query names it.
func (j *job) deliver(use func(*device) error) {
	j.use = func(d *device) error {
		j.devices++
		j.cells += d.cells
		err := d.err
		if err == nil {
			err = use(d)
			if _, ofDevice := errors.AsType[*RefusedError](err); !ofDevice {
				return err
			}
		}
		err = fmt.Errorf("device %s: %w", d.id, err)
		if _, ofDevice := errors.AsType[*RefusedError](err); !ofDevice || j.IDs != nil || len(j.outcome.Omitted) == omittedMax {
			return err
		}
		j.outcome.Omitted = append(j.outcome.Omitted, err.Error())
		return nil
	}
}

func (j *job) group(ctx context.Context, ids []string) (frames [][]byte, err error) {
	j.outcome.Devices = len(ids)
	if err := j.reportMoves(ctx); err != nil {
		return nil, err
	}
	j.table = newTable(&j.Query, j.memory)
	j.deliver(func(d *device) error { return j.addToGroups(j.table, d) })
	if err := j.inBatches(ctx, ids); err != nil {
		return nil, err
	}
	for _, c := range j.table.drain() {
		frames = append(frames, encodeColumn(c))
		c.cells = nil
	}
	return frames, nil
}

func (j *job) rank(ctx context.Context, ids []string) error {
	best := newRanking(&j.Query, j.memory)
	j.deliver(newRowMaker(&j.Query, j.outcome, best.add).addDevice)
	err := j.inBatches(ctx, ids)
	for _, row := range best.rows() {
		j.out.add(&row)
	}
	return err
}

// list starts with ids, which were selected with a limit.
func (j *job) list(ctx context.Context, ids []string, limit int) (err error) {
	maker := newRowMaker(&j.Query, j.outcome, func(row *Row) error {
		if j.out.add(row); j.out.rows == j.Limit {
			return errPageFull
		}
		return nil
	})
	j.deliver(func(d *device) error {
		if err := maker.addDevice(d); err != nil || !j.hasShare() {
			return err
		}
		if i, _ := slices.BinarySearch(ids, d.id); i+1 < len(ids) {
			j.outcome.Next = ids[i+1]
		} else if j.IDs != nil || len(ids) < limit {
			return nil // it was the last device
		}
		return errPageFull
	})
	if j.resumable() {
		j.wanted = j.Limit
	}
	for {
		if err := j.resume(ctx, ids); err != nil || j.IDs != nil || len(ids) < limit {
			return err
		}
		limit = min(batchGrowth*limit, scanBatch)
		if ids, err = j.shard.Devices.Select(ctx, j.Selection, ids[len(ids)-1], limit); err != nil {
			return err
		}
	}
}

// hasShare reports whether a list can end. With a few large devices it ends early, because another request costs less than
// a device that turns out to be on the next page.
func (j *job) hasShare() bool {
	const fewDevices = 8
	return j.out.rows > 0 && (j.out.rows >= j.share || j.devices <= fewDevices && 2*j.out.rows >= j.share)
}

// resume skips the readings that precede the cursor.
func (j *job) resume(ctx context.Context, ids []string) error {
	if len(ids) > 0 && j.After != nil && ids[0] == j.After.Owner && j.After.Start > j.From && j.resumable() {
		rest := newEvaluator(j.Query, j.shard, j.memory, j.outcome)
		rest.From = max(j.From, j.After.Start)
		rest.use, rest.wanted = j.use, j.wanted
		if err := rest.evaluate(ctx, ids[:1], nil); err != nil {
			return err
		}
		ids = ids[1:]
	}
	return j.inBatches(ctx, ids)
}

func (j *job) inBatches(ctx context.Context, ids []string) error {
	for size := j.batchSize(0, 0); len(ids) > 0; {
		n, began := min(size, len(ids)), time.Now()
		if err := j.batch(ctx, ids[:n]); err != nil {
			return err
		}
		ids, size = ids[n:], j.batchSize(n, time.Since(began))
	}
	return nil
}

// batchSize returns the number of devices that follow a batch.
func (j *job) batchSize(previous int, took time.Duration) int {
	size := eagerBatch
	switch {
	case j.pushesDown():
		size = min(size, previous*batchGrowth, int(time.Duration(previous)*statementTime/max(1, took)))
		stepsPerCell := 1
		if spans := j.storeSpans(); j.Calendar != nil && len(spans) > 0 {
			stepsPerCell = int(j.length() / spans[len(spans)-1].step)
		}
		size = min(size, storeRowsMax/2*j.devices/max(1, j.cells*stepsPerCell))
	case !j.hasEdges():
		return scanBatch
	case j.listsDevices():
		size = min(size, max(1, previous)*batchGrowth*batchGrowth)
	}
	if j.out.rows > 0 {
		size = min(size, (j.share-j.out.rows)*j.devices/j.out.rows+1)
	}
	return max(1, size)
}

func (j *job) batch(ctx context.Context, ids []string) error {
	if !j.Grouped {
		return j.evaluate(ctx, ids, nil)
	}
	periods, err := j.periodsOf(ctx, ids)
	if err != nil {
		return err
	}
	wants := func(group string) bool { return j.table.wantsGroup(group) || j.mayTakeTags(group) }
	wanted := make([]int, 0, len(ids))
	for i, list := range periods {
		if slices.ContainsFunc(list, func(p period) bool { return slices.ContainsFunc(p.groups, wants) }) {
			wanted = append(wanted, i)
		}
	}
	return j.evaluate(ctx, pick(ids, wanted), pick(periods, wanted))
}
