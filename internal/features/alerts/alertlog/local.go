package alertlog

import (
	"bytes"
	"errors"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// Local is a log outside any shard, for cluster alarms. Its owner stores it. All methods may be called concurrently.
type Local struct {
	now   func() time.Time
	mu    sync.Mutex
	log   *Log
	index uint64
}

type noAnomalies struct{}

func (noAnomalies) Announced(func(*telemetry.Anomaly) bool) {}
func (noAnomalies) Evicting() bool                          { return false }
func (noAnomalies) TakeOutbox() []anomalies.Event           { return nil }

// NewLocal returns an empty log.
func NewLocal(now func() time.Time) *Local {
	return &Local{now: now, log: New(noAnomalies{}, func(string) (string, int64) { return "", 0 })}
}

func (l *Local) next() device.At {
	l.index++
	return device.At{Index: l.index, Now: l.now().UnixMicro(), Level: localLevel}
}

// Put opens, updates or closes an alert.
func (l *Local) Put(a *telemetry.Anomaly) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.log.Observe(l.next(), a, anomaly.Opened)
}

// Open returns the open alerts.
func (l *Local) Open() (list []telemetry.Anomaly) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for e := range l.log.all() {
		if e.Ended == 0 {
			list = append(list, e.Anomaly)
		}
	}
	return list
}

// Call applies the result of [SetReceivers] or [Record].
func (l *Local) Call(request []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, err := l.log.Apply(l.next(), request[len(device.Request(Kind, 0)):])
	return err
}

// Query is [Log.Query].
func (l *Local) Query(request []byte) ([]byte, error) { return l.log.Query(&l.mu, request) }

// Snapshot encodes the log, or returns nil if it has no alerts.
func (l *Local) Snapshot() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.log.byID.Len() == 0 {
		return nil
	}
	v, version := l.log.View(nil, localLevel)
	b := bytes.NewBuffer([]byte{byte(version)})
	_ = v.Write(device.Writer{W: b}) // a buffer does not fail
	return b.Bytes()
}

// Merge adds the unknown alerts of a snapshot.
func (l *Local) Merge(snapshot []byte) error {
	if len(snapshot) == 0 || snapshot[0] != Version {
		return errors.New("unknown version of the alert log")
	}
	other := New(nil, nil)
	if err := other.Restore(Version, device.Reader{R: bytes.NewReader(snapshot[1:])}); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.log.adopt(other, func(string) bool { return true })
	return nil
}
