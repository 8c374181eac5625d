package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
)

// Status is how far an execution is. The numbers are in snapshots.
type Status byte

// Devices know neither Waiting, which they do not see, nor Held and Confirming, which are Queued and Succeeded to them.
const (
	Waiting    Status = iota + 1 // for its turn in the rollout
	Held                         // was queued; the job is paused, or its window is closed
	Queued                       // the device may begin
	InProgress                   // it has
	Confirming                   // it says that it has succeeded, and does not show it yet
	Succeeded
	Failed
	Rejected
	TimedOut
	Canceled
	Removed // the device is no target any more
)

var statusNames = []string{"", "WAITING", "HELD", "QUEUED", "IN_PROGRESS", "CONFIRMING", "SUCCEEDED", "FAILED", "REJECTED", "TIMED_OUT", "CANCELED", "REMOVED"}

func (s Status) String() string {
	if s > Removed {
		return fmt.Sprintf("status %d", byte(s))
	}
	return statusNames[s]
}

// ParseStatus reads the name of a status; "" is the zero value.
func ParseStatus(name string) (Status, error) {
	i := slices.Index(statusNames, name)
	if i < 0 {
		return 0, fmt.Errorf("unknown status %.40q: use one of %s", name, strings.Join(statusNames[1:], ", "))
	}
	return Status(i), nil
}

// MarshalText implements encoding.TextMarshaler.
func (s Status) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Status) UnmarshalText(name []byte) (err error) {
	*s, err = ParseStatus(string(name))
	return err
}

// Ended reports whether nothing follows.
func (s Status) Ended() bool { return s >= Succeeded }

// pending reports whether the execution is in the queue of its device.
func (s Status) pending() bool { return s == Queued || s == InProgress }

// ForDevice is the status as a device knows it.
func (s Status) ForDevice() Status {
	switch s {
	case Held:
		return Queued
	case Confirming:
		return Succeeded
	}
	return s
}

// In returns the count of a status.
func (s Status) In(c *jobspec.Counts) *int { return c.Fields()[s-1] }

// cause is why an execution has ended, unless its device has said so. The numbers are in snapshots.
type cause byte

const (
	byTimer cause = iota + 1
	byStepTimer
	bySilence
	byNoConfirmation
	byJob
	byOperator
	byLeaving
	byRetirement
	byAttribute
	byHavingIt
	byWaiting
)

var causeTexts = [...]string{
	byTimer:          "the job's timeout expired",
	byStepTimer:      "the step timeout set by the device expired",
	bySilence:        "the device sent no update for 24 hours",
	byNoConfirmation: "the device reported SUCCEEDED but not the confirming attribute",
	byJob:            "the job was canceled or reached its end time",
	byOperator:       "an operator canceled it for this device",
	byLeaving:        "the device is no longer a target",
	byRetirement:     "the device was retired",
	byAttribute:      "the device reports the confirming attribute",
	byHavingIt:       "the device already had the confirming attribute and was not notified",
	byWaiting:        "the device did not start it within the time of the cleanup setting",
}
