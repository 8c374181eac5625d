package connectors

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	mqttBatchMax = mqttWindow / 2
	// mqttPendingBytesMax bounds the payloads that are received and not yet durable.
	mqttPendingBytesMax = 4 * openBytesMax
	// mqttIdleWait is how long read waits for a first message.
	mqttIdleWait = 250 * time.Millisecond
	// mqttSilenceMax allows a whole batch between two pings.
	mqttSilenceMax = batchTimeout + checkInterval + requestTimeout
)

var errClosedByBroker = errors.New("the broker closed the connection")

// sessionPosition says that the other broker has a session for the source. The broker itself keeps the position.
type sessionPosition struct {
	Filters []string `json:"filters"`
}

// mqttMessage is a PUBLISH with its place in the connection.
type mqttMessage struct {
	*packets.Publish
	received     int64 // microseconds
	transmission telemetry.Transmission
}

func (m *mqttMessage) weight() int64 {
	return min(int64(len(m.Topic)+len(m.Payload)), mqttPendingBytesMax)
}

// mqttReader reads a persistent session. The goroutine in receive owns the receiving side of the connection.
type mqttReader struct {
	w    *worker
	conn *mqttConn
	stop context.CancelFunc

	messages   chan *mqttMessage
	pending    *semaphore.Weighted
	subscribed chan struct{} // closed after the SUBACK
	done       chan struct{} // closed after err is set
	err        error

	batch        []*mqttMessage
	pingInterval time.Duration
	pinged       time.Time
	window       windowWatch
}

func openMQTTReader(ctx context.Context, w *worker) (reader, error) {
	before := w.resumption()
	conn, connack, err := dialMQTT(ctx, w.def, false)
	if err == nil && before.Session == nil {
		conn, err = w.claimSession(ctx, conn, connack.SessionPresent)
	}
	if err != nil {
		return nil, err
	}
	var filters []string
	if before.Session != nil {
		filters = before.Session.Filters
	}
	if err := conn.subscribe(filters, w.def.filters()); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	switch {
	case before.Session == nil:
	case before.restored:
		w.lost("the cluster was restored, and an MQTT broker cannot send the messages after the backup again")
	case !connack.SessionPresent:
		w.lost("the other broker no longer had the session, so the messages since the last connection are missing: " +
			"set persistence true in Mosquitto, or enable durable sessions in EMQX")
	}
	ctx, cancel := context.WithCancel(ctx)
	r := &mqttReader{
		w: w, conn: conn, stop: cancel, pingInterval: checkInterval,
		messages:   make(chan *mqttMessage, mqttWindow),
		pending:    semaphore.NewWeighted(mqttPendingBytesMax),
		subscribed: make(chan struct{}),
		done:       make(chan struct{}),
	}
	if p := connack.Properties; p != nil && p.ServerKeepAlive != nil && *p.ServerKeepAlive > 0 {
		r.pingInterval = min(checkInterval, time.Duration(*p.ServerKeepAlive)*time.Second/2)
	}
	go func() {
		defer close(r.done)
		r.err = r.receive(ctx)
	}()
	return r, nil
}

func (r *mqttReader) receive(ctx context.Context) error {
	place := telemetry.Transmission{Connection: clock.Micros(time.Now())}
	var gaps gapWatch
	for {
		if r.conn.in.Buffered() == 0 {
			_ = r.conn.SetReadDeadline(time.Now().Add(mqttSilenceMax)) // the read reports a closed connection
		}
		packet, err := r.conn.receive()
		if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
			return fmt.Errorf("%w, as it also does if another client uses the ID %s", errClosedByBroker, r.w.def.group())
		}
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		switch p := packet.Content.(type) {
		case *packets.Disconnect:
			return fmt.Errorf("%w with 0x%02X: %s", errClosedByBroker, p.ReasonCode, p.Reason())
		case *packets.Pubrel:
			err = r.conn.send(&packets.Pubcomp{PacketID: p.PacketID, Properties: &packets.Properties{}})
		case *packets.Suback:
			err = r.noteSubscribed(p)
		case *packets.Publish:
			if p.QoS > 0 {
				place.Sequence++
				// The broker has at most a window unacknowledged. The second one is a margin.
				place.Acknowledged = max(place.Sequence, 2*mqttWindow) - 2*mqttWindow
				gaps.note(r.w, p)
			}
			err = r.enqueue(ctx, &mqttMessage{p, clock.Micros(time.Now()), place})
		}
		if err != nil {
			return err
		}
	}
}

func (r *mqttReader) noteSubscribed(p *packets.Suback) error {
	filters := r.w.def.filters()
	if len(p.Reasons) != len(filters) || r.isSubscribed() {
		return errors.New("the broker sent an unexpected SUBACK")
	}
	notice := ""
	for i, code := range p.Reasons {
		if code >= mqttFailure {
			return fmt.Errorf("the broker refused the filter %s with 0x%02X: permit it, or name other filters; EMQX denies # by default", filters[i], code)
		}
		if code == 0 {
			notice = "the other broker grants only QoS 0, so messages are lost while the source is disconnected"
		}
	}
	r.w.noticeOn("qos", notice)
	close(r.subscribed)
	return nil
}

func (r *mqttReader) isSubscribed() bool {
	select {
	case <-r.subscribed:
		return true
	default:
		return false
	}
}

func (r *mqttReader) enqueue(ctx context.Context, m *mqttMessage) error {
	if err := r.pending.Acquire(ctx, m.weight()); err != nil {
		return err
	}
	select {
	case r.messages <- m:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *mqttReader) read(ctx context.Context) ([]record, error) {
	if time.Since(r.pinged) >= r.pingInterval {
		r.pinged = time.Now()
		_ = r.conn.send(&packets.Pingreq{}) // receive reports the cause, after the messages before it
	}
	wait := time.NewTimer(mqttIdleWait)
	defer wait.Stop()
	for len(r.batch) == 0 {
		select {
		case m := <-r.messages:
			r.batch = append(r.batch, m)
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-r.done:
			if len(r.messages) == 0 { // QoS 0 messages would not come again
				return nil, r.err
			}
		case <-wait.C:
			if r.isSubscribed() {
				return nil, nil
			}
			wait.Reset(mqttIdleWait)
		}
	}
	for len(r.batch) < mqttBatchMax && len(r.messages) > 0 {
		r.batch = append(r.batch, <-r.messages)
	}
	records := make([]record, len(r.batch))
	for i, m := range r.batch {
		records[i].message = m
	}
	return records, nil
}

func (r *mqttReader) commit(context.Context) error {
	var acks []io.WriterTo
	for _, m := range r.batch {
		r.pending.Release(m.weight())
		switch m.QoS {
		case 1:
			acks = append(acks, &packets.Puback{PacketID: m.PacketID, Properties: &packets.Properties{}})
		case 2: // EMQX with upgrade_qos exceeds the QoS of the subscription
			acks = append(acks, &packets.Pubrec{PacketID: m.PacketID, Properties: &packets.Properties{}})
		}
	}
	r.batch = nil
	r.window.note(r.w, len(acks), len(r.messages))
	if len(acks) > 0 && r.conn.send(acks...) != nil {
		_ = r.conn.Close() // read reports the end, after the messages that have arrived
	}
	return nil
}

func (r *mqttReader) position() (position, bool) {
	return position{Session: &sessionPosition{Filters: r.w.def.filters()}}, r.isSubscribed()
}

func (r *mqttReader) lag() int64 { return -1 }

func (r *mqttReader) close() {
	_ = r.conn.send(&packets.Disconnect{Properties: &packets.Properties{}}) // the session remains either way
	r.stop()
	_ = r.conn.Close()
	<-r.done
	if errors.Is(r.err, errClosedByBroker) {
		r.w.takeovers.note(r.w, time.Now())
	}
}

// convertMessage returns nil for a message that is no telemetry. Unlike a record of Kafka, such a message is ordinary traffic.
func (w *worker) convertMessage(m *mqttMessage) *telemetry.Publish {
	pub := &telemetry.Publish{Topic: strings.ToValidUTF8(m.Topic, "?"), Payload: m.Payload, Received: m.received, QoS: min(m.QoS, 1)}
	if len(m.Payload) == 0 && (m.Retain || !w.deps.Mapper.ReadsEmpty(pub.Topic)) {
		return nil
	}
	topic := telemetry.ParseTopic(pub.Topic)
	native := topic.Kind == telemetry.TopicDevice || topic.Kind == telemetry.TopicGateway
	if topic.Kind == telemetry.TopicDevice {
		pub.Device = topic.ID
	}
	switch {
	case !native && !w.deps.Mapper.Covers(pub.Topic):
		if w.deps.Unread != nil {
			w.deps.Unread(pub)
		}
		return nil
	case len(m.Payload) > telemetry.PayloadBytesMax:
		pub.Payload = m.Payload[:telemetry.WholeBytesMax]
		pub.Quarantine = telemetry.ErrPayloadTooLarge.Error()
	case topic.Kind == telemetry.TopicGateway:
	case !w.deps.Mapper.Map(pub, "") && !native: // the publisher's client ID and user name are unknown
		return nil
	}
	// Shards recognize a redelivery as they recognize the resend of a client.
	pub.Client = "source/" + w.def.group()
	pub.PacketID = m.PacketID
	pub.Dup = m.Duplicate
	if m.QoS > 0 {
		pub.Transmission = m.transmission
	}
	return pub
}
