package state

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Execution is what one device has to do with one job. Times are microseconds, 0 for what has not happened.
type Execution struct {
	Job, Device string
	Status      Status
	Number      int   // of the attempt, from 1
	Version     int64 // raised by every change that the device can see
	QueuedAt    int64 `json:",omitempty"`
	StartedAt   int64 `json:",omitempty"`
	UpdatedAt   int64 `json:",omitempty"`
	EndedAt     int64 `json:",omitempty"`
	TimesOutAt  int64 `json:",omitempty"`

	Claimed bool            `json:",omitempty"` // the device has said SUCCEEDED
	Before  string          `json:",omitempty"` // the attribute that confirms the job, before the device began
	Reason  string          `json:",omitempty"` // why it has ended, unless the device has ended it
	Details json.RawMessage `json:",omitempty"` // an object of texts, from the device
	Earlier *Execution      `json:",omitempty"` // the attempt before

	// Behind is the job that is first in the queue of the device, if this one is queued and is not. Only lists have it.
	Behind string `json:",omitempty"`
}

// execution is never written to once it is in a tree.
type execution struct {
	job     *job
	device  string
	details string // JSON
	before  string
	earlier *execution // which has none itself

	order                    uint64 // index of the entry that queued it
	queued, started, updated int64
	step                     int64 // when the step timer ends, 0 without one
	deadline                 int64 // when the first of its timers ends, see job.deadline

	nonce, key uint64 // of the latest update, see Request
	version    uint32
	number     uint32
	rank       uint32 // place in the rollout

	status             Status
	cause              cause
	failures, timeouts uint8 // that were retried
	claimed            bool
}

// executionBytes is about what an execution costs beside its texts: itself, and its places in the trees.
const executionBytes = 192

func (e *execution) bytes() int {
	if e == nil {
		return 0
	}
	return executionBytes + len(e.device) + len(e.details) + len(e.before) + e.earlier.bytes()
}

// rankOf spreads a rollout over the fleet: ids tend to sort by site or batch, and the same devices should not always be first.
func rankOf(job uint64, device string) uint32 {
	var d xxhash.Digest
	d.ResetWithSeed(job)
	_, _ = d.WriteString(device) // a hash takes everything
	return uint32(d.Sum64())
}

func (e *execution) public() Execution {
	out := Execution{
		Job: e.job.ID, Device: e.device, Status: e.status, Number: int(e.number), Version: int64(e.version),
		QueuedAt: e.queued, StartedAt: e.started, UpdatedAt: e.updated, TimesOutAt: e.deadline,
		Claimed: e.claimed, Before: e.before, Reason: causeTexts[e.cause],
	}
	if e.status.Ended() {
		out.EndedAt = e.updated
	}
	if e.details != "" {
		out.Details = json.RawMessage(e.details)
	}
	if e.earlier != nil {
		out.Earlier = new(e.earlier.public())
	}
	return out
}

// moved is a copy with another status.
func (e *execution) moved(now int64, to Status, why cause) *execution {
	next := *e
	next.status, next.cause, next.updated = to, why, now
	if to.ForDevice() != e.status.ForDevice() && e.status != Waiting {
		next.version++
	}
	return &next
}

// again is the attempt after one that has ended.
func (e *execution) again(now int64, status Status) *execution {
	earlier := *e
	earlier.earlier, earlier.deadline = nil, 0
	return &execution{
		job: e.job, device: e.device, before: e.before, earlier: &earlier, updated: now, version: 1, number: e.number + 1, rank: e.rank,
		status: status, failures: e.failures, timeouts: e.timeouts,
	}
}

// The orders of the trees.

func byDevice(a, b *execution) bool {
	if a.job.number != b.job.number {
		return a.job.number < b.job.number
	}
	return a.device < b.device
}

func byStatus(a, b *execution) bool {
	if c := cmp.Or(cmp.Compare(a.job.number, b.job.number), cmp.Compare(a.status, b.status), cmp.Compare(a.rank, b.rank)); c != 0 {
		return c < 0
	}
	return a.device < b.device
}

// byQueue puts what is in progress before what is queued, and then the oldest first.
func byQueue(a, b *execution) bool {
	if c := strings.Compare(a.device, b.device); c != 0 {
		return c < 0
	}
	return cmp.Or(strings.Compare(a.job.Namespace, b.job.Namespace), cmp.Compare(b.status, a.status), cmp.Compare(a.order, b.order), cmp.Compare(a.job.number, b.job.number)) < 0
}

func byDeadline(a, b *execution) bool {
	if a.deadline != b.deadline {
		return a.deadline < b.deadline
	}
	return byDevice(a, b)
}
