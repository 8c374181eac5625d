package model

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// correct deletes the later two thirds of a device's mixedSensor, and sends every other deleted reading again.
func (r *run) correct(ctx context.Context, i int) error {
	if err := r.pauseLoad(); err != nil { // the model needs to know which writes precede the deletion
		return err
	}
	device := devices[i]
	inSeries := func(k key) bool { return k.kind == readingKind && k.device == device && sensorOf(k) == mixedSensor }
	from := time.Unix(0, 0)
	if stored := slices.DeleteFunc(r.model.keys(readingKind, present), func(k key) bool { return !inSeries(k) }); len(stored) > 0 {
		from = timeOf(stored[len(stored)/3])
	}
	known := true
	err := r.callAttended(ctx, func(ctx context.Context, cl *client.Client) error {
		err := cl.DeleteReadings(ctx, device, mixedSensor, from, time.Now().Add(time.Hour))
		if known = !errors.Is(err, v1.ErrNotFound); !known { // it has been offline since its deletion
			return nil
		}
		return err
	})
	if err != nil || !known {
		return err
	}
	var again []key
	for n, k := range r.model.deleteRange(func(k key) bool { return inSeries(k) && !timeOf(k).Before(from) }) {
		if n%2 == 0 {
			again = append(again, k)
		}
	}
	p, err := r.newPublisher(r.anyNode().MQTT)
	if err != nil {
		return err
	}
	defer p.Close()
	return r.publish(ctx, p, messagesOf(again), true)
}

func timeOf(reading key) time.Time {
	micros, _ := strconv.ParseInt(strings.Fields(reading.name)[0], 10, 64) // written by readingKey
	return time.UnixMicro(micros)
}

// deleteRange records a range deletion, and returns the sorted keys that were present and had never been removed.
func (m *model) deleteRange(covers func(key) bool) (gone []key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k, v := range m.now {
		if !covers(k) {
			continue
		}
		if v.is(present) && !m.removed[k] {
			gone = append(gone, k)
		}
		m.now[k], m.removed[k], m.corrected[k] = values{deleted}, true, true
	}
	return sorted(gone)
}
