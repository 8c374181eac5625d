package model

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/protocol/publisher"
	"github.com/sluice-iot/sluice/telemetry"
)

const readingKind = "reading"

// readingKey has the identity of a reading as its name: time in microseconds, sensor and value.
func readingKey(kind, device string, micros int64, sensor string, value float64) key {
	return key{kind, device, fmt.Sprintf("%016d %s %s", micros, sensor, strconv.FormatFloat(value, 'g', -1, 64))}
}

// message is readings of one device at one time.
type message []key

func (m message) payload() []byte {
	var b []byte
	var quality string // only mixedSensor has one
	for _, k := range m {
		f := strings.Fields(k.name)
		if b == nil {
			b = fmt.Appendf(b, `{"timestamp":%s,"sensors":{`, strings.TrimLeft(f[0], "0"))
		}
		b = fmt.Appendf(b, "%q:%s,", f[1], f[2])
		if len(f) > 3 {
			quality = fmt.Sprintf(`,"quality":{%q:%q}`, f[1], f[3])
		}
	}
	return fmt.Appendf(b[:len(b)-1], "}%s}", quality)
}

// newMessage returns a message with one new reading.
func (r *run) newMessage(kind, device, sensor string) message {
	return message{readingKey(kind, device, time.Now().UnixMicro(), sensor, float64(r.unique()))}
}

// publish sends messages with QoS 1 and waits for their PUBACKs. With record set, the model expects their readings.
func (r *run) publish(ctx context.Context, p *publisher.Publisher, messages []message, record bool) error {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout+time.Duration(len(messages))*time.Millisecond)
	defer cancel()
	results := make(chan publisher.Result, len(messages))
	for _, m := range messages {
		var keys []key
		if record {
			keys = m
		}
		for _, k := range keys {
			r.model.begin(k, present)
		}
		err := p.Publish(ctx, "devices/"+m[0].device+"/telemetry", m.payload(), func(res publisher.Result) {
			for _, k := range keys {
				if res.OK() {
					r.model.acknowledge(k, present)
				}
			}
			results <- res
		})
		if err != nil {
			return fmt.Errorf("publish: %w", errors.Join(err, p.Err()))
		}
	}
	for range messages {
		select {
		case res := <-results:
			if !res.OK() && (record || res.Reason != publisher.ReasonQuarantined) { // deleted readings may be refused
				return fmt.Errorf("publish failed: %+v", res)
			}
		case <-ctx.Done():
			return fmt.Errorf("wait for PUBACK: %w", errors.Join(ctx.Err(), p.Err()))
		}
	}
	return nil
}

// writeReadings publishes a message of every device that is online, and the next part of the recordings.
func (w *writer) writeReadings(ctx context.Context) error {
	messages := w.nextRecorded()
	for _, d := range w.online() {
		messages = append(messages, w.newMessage(readingKind, d, "v"))
		if w.hasMarks() {
			messages = append(messages, w.mixedMessages(d)...)
		}
	}
	if err := w.publish(ctx, w.publisher, messages, true); err != nil {
		return err
	}
	w.replayed.Add(1) // a part that a crash interrupts is published again
	return w.writeThroughAllNodes(ctx)
}

// writeThroughAllNodes sends blocks to one shard at the same moment, so that its leader merges them.
func (w *writer) writeThroughAllNodes(ctx context.Context) error {
	var all errgroup.Group
	device := w.device()
	for i, p := range w.publishers {
		m := w.newMessage(readingKind, device, fmt.Sprint("v", i))
		all.Go(func() error { return w.publish(ctx, p, []message{m}, true) })
	}
	return all.Wait()
}

// resend lets every device send its buffer again: stored readings stay single, lost ones return, deleted ones do not.
func (r *run) resend(ctx context.Context, _ int) error {
	p, err := r.newPublisher(r.anyNode().MQTT)
	if err != nil {
		return err
	}
	defer p.Close()
	r.halfOffline.Store(false)
	kept, gone := r.model.resendable(readingKind)
	if err := r.publish(ctx, p, messagesOf(gone), false); err != nil {
		return err
	}
	return r.publish(ctx, p, messagesOf(kept), true)
}

// messagesOf groups sorted readings by device and time.
func messagesOf(readings []key) (messages []message) {
	position := map[[2]string]int{}
	for _, k := range readings {
		micros, _, _ := strings.Cut(k.name, " ")
		i, ok := position[[2]string{k.device, micros}]
		if !ok || sensorOf(messages[i][len(messages[i])-1]) == sensorOf(k) { // two values at one time need two messages
			i = len(messages)
			position[[2]string{k.device, micros}] = i
			messages = append(messages, nil)
		}
		messages[i] = append(messages[i], k)
	}
	return messages
}

func sensorOf(reading key) string { return strings.Fields(reading.name)[1] }

func (r *run) readReadings(ctx context.Context, cl *client.Client, into observed) error {
	var include telemetry.Quality
	if r.hasMarks() {
		include = telemetry.QualityMarked
	}
	for _, d := range r.allDevices() {
		err := each(cl.Readings(ctx, client.ReadingsQuery{Device: d, Include: include}), func(x v1.Reading) {
			if !unmodelled(x.Sensor) {
				into.add(markedKey(d, int64(x.Time), x.Sensor, float64(x.Value), x.Text, string(x.Status)), present)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func selectReadings(ctx context.Context, conn *pgx.Conn, into observed) error {
	const modelled = "sensor not in ($1, '" + agedSensor + "', '" + sourceSensor + "', '" + moveSensor + "', '" + departedSensor + "', '" + boundarySensor + "')" +
		" and sensor not like '" + trainedName + "%' and sensor not like '" + tankPrefix + "%'"
	return errors.Join(selectRows(ctx, conn, readingKind, modelled, into), selectMarked(ctx, conn, into))
}

// selectRows adds the rows of telemetry that meet a condition, in which $1 is refusedSensor.
func selectRows(ctx context.Context, conn *pgx.Conn, kind, condition string, into observed) error {
	var (
		device, sensor string
		at             time.Time
		value          float64
	)
	rows, _ := conn.Query(ctx, "select device_id, time, sensor, value from telemetry where "+condition, refusedSensor) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&device, &at, &sensor, &value}, func() error {
		into.add(readingKey(kind, device, at.UnixMicro(), sensor, value), present)
		return nil
	})
	return err
}
