package state

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/cluster/settings"
)

// Name is the kind and the name of the document.
const Name = "hold"

// Cause is the event that has lost later changes.
type Cause string

// The causes.
const (
	Restore  Cause = "restore"
	Recovery Cause = "recovery"
	Rollback Cause = "rollback"
)

// Undone lists the changes that any Cause may have lost.
const Undone = "revocations of credentials and tokens, deletions of devices and readings, cancellations, " +
	"changes of settings, and the closing of the cluster"

// Record is the latest hold of a cluster. The zero value is none.
type Record struct {
	Since   int64 `json:"since"` // microseconds; older state is withheld
	Cause   Cause `json:"cause"`
	Resumed bool  `json:"resumed,omitempty"`
	Discard bool  `json:"discard,omitempty"` // queued messages and actions are dropped instead of delivered
	// Outside also pauses connectors, notifications and changes to buckets. A restore sets it, because the original may still run.
	Outside bool `json:"outside,omitempty"`
}

// PausesOutside reports whether the cluster must leave other systems alone.
func (r Record) PausesOutside() bool { return r.Outside && !r.Resumed }

// The kinds of other systems that a hold pauses.
const (
	KindSource   = "source"
	KindSink     = "sink"
	KindReceiver = "receiver"
	KindBucket   = "bucket"
)

// Kind describes the document.
func Kind() settings.Kind {
	validate := func(texts map[string]string) error { return check(texts, Name) } // readers take the document from the state
	return settings.Kind{Name: Name, Max: 1, BytesMax: 1 << 10, Check: check, Use: validate}
}

func check(texts map[string]string, name string) error {
	if err := json.Unmarshal([]byte(texts[name]), new(Record)); err != nil && texts[name] != "" {
		return fmt.Errorf("decode the hold: %w", err)
	}
	return nil
}

// Parse decodes a document that Kind has accepted, or "".
func Parse(text string) (r Record) {
	if text != "" {
		_ = json.Unmarshal([]byte(text), &r) // it was encoded by Text
	}
	return r
}

// Text returns the document.
func (r Record) Text() string {
	text, _ := json.Marshal(r) // numbers and strings always encode
	return string(text)
}

// Before returns the time before which state is withheld, or 0 if nothing is.
func (r Record) Before() int64 {
	if r.Resumed {
		return 0
	}
	return r.Since
}

const (
	// sameEvent bounds the time between two detections of one rollback by different shards.
	sameEvent = 10 * time.Minute
	// forgottenAfter keeps an old loss, which nobody has accepted, from beginning a hold when an upgrade is finished.
	forgottenAfter = time.Hour
)

// Covers reports whether a rollback needs no further hold. The node that reports it has started at one time, and the rollback was
// detected at another, possibly by an earlier process.
func (r Record) Covers(started, detected time.Time) bool {
	if !detected.Before(started) {
		return r.Since >= started.UnixMicro() // disks go back only while their node is stopped
	}
	return r.Since >= detected.Add(-sameEvent).UnixMicro() || started.Sub(detected) > forgottenAfter
}
