package commands

import (
	"context"
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/awsiot"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// DoubtWait is how long a device has to report on a command that was sent on an earlier connection and not acknowledged,
	// before it gets it again. Its client repeats an unacknowledged report as soon as it is connected.
	DoubtWait = 3 * time.Second
	// Meanwhile the shard is asked every probeEvery whether it could take a report. An answer after probeSlow has probably waited
	// for an election; more than slowProbesMax of them are load, which must not hold a command back for ever.
	probeEvery, probeSlow = time.Second, 500 * time.Millisecond
	slowProbesMax         = 3

	retryMin, retryMax = 100 * time.Millisecond, 3 * time.Second // pauses between attempts while a shard has no leader
	// settleMax is how long the receipts of a connection that has ended are offered to such a shard.
	settleMax = 5 * time.Minute
)

const execution = commandstate.Prefix + "{kind}/{device}/executions/{id}/"

// Bell implements broker.Mailboxes. A filter has to name its device: who listens takes the commands, and somebody who only
// wants to watch would take them from all.
func (*Service) Bell(filter string) (bell string, valid bool) {
	rest, ok := strings.CutPrefix(filter, commandstate.Prefix)
	if !ok || !awsiot.Meets(execution+"request", filter) && !awsiot.Meets(execution+"request/json", filter) && !awsiot.Meets(execution+"request/cbor", filter) {
		return "", true
	}
	kind, rest, _ := strings.Cut(rest, "/")
	dev, _, _ := strings.Cut(rest, "/")
	if kind != "+" && !slices.Contains(commandstate.Kinds[:], kind) || !telemetry.ValidDeviceID(dev) {
		return "", false
	}
	return commandstate.BellPrefix + dev, true
}

// mailbox is a *broker.Mailbox.
type mailbox interface {
	News() broker.News
	Changed() <-chan struct{}
	Send(m *session.Message, tag uint64, again bool)
	Rest() bool
}

// Fetch implements broker.Mailboxes.
func (s *Service) Fetch(ctx context.Context, m *broker.Mailbox) {
	if m.Addressed() {
		s.fetchMapped(ctx, m)
		return
	}
	if m.Token == 0 {
		m.Token = newHolder()
	}
	s.fetch(ctx, m, strings.TrimPrefix(m.Bell(), commandstate.BellPrefix), m.Token)
}

func newHolder() uint64 { return rand.Uint64() | 1<<63 }

// fetcher brings the commands of one device to one connection.
type fetcher struct {
	*Service
	box    mailbox
	mapped *mappedDelivery // nil on the topics of AWS

	take    commandstate.Take // the next request, as far as it is known
	look    bool              // the client has subscribed, and something may wait
	more    bool              // something does
	sending map[uint64]bool   // by number: true while there is no receipt, false for what the connection cannot send
	flight  int               // how many of them are true

	doubt      commandstate.Doubt
	insistAt   time.Time
	probeAt    time.Time
	slowProbes int       // in this doubt
	failing    time.Time // since when the shard has not answered; zero: it does
	retryAt    time.Time
}

func (s *Service) fetch(ctx context.Context, box mailbox, dev string, holder uint64) {
	s.newFetcher(box, dev, holder).run(ctx)
}

func (s *Service) newFetcher(box mailbox, dev string, holder uint64) *fetcher {
	return &fetcher{Service: s, box: box, take: commandstate.Take{Device: dev, Holder: holder}, sending: map[uint64]bool{}}
}

func (f *fetcher) run(ctx context.Context) {
	for ctx.Err() == nil {
		f.hear(f.box.News())
		now, until := time.Now(), time.Time{}
		if f.doubt != (commandstate.Doubt{}) && !now.Before(f.probeAt) {
			f.probe(ctx)
			continue
		}
		switch busy := f.look || f.more || len(f.take.Settled) > 0; {
		case busy && now.Before(f.retryAt):
			until = f.retryAt
		case busy:
			f.note(f.step(ctx))
			continue
		case f.doubt != (commandstate.Doubt{}):
			until = f.probeAt
		case f.flight == 0 && f.box.Rest():
			return
		}
		f.wait(ctx, until)
	}
}

// probe ends a doubt if the device has had its time, and gives it that time anew if its report could not have arrived.
func (f *fetcher) probe(ctx context.Context) {
	asked := time.Now()
	_, err := f.ask(ctx, f.take.Device, commandstate.Takeable(f.take.Device))
	now := time.Now()
	switch {
	case err != nil:
		f.insistAt = now.Add(DoubtWait)
	case now.Sub(asked) > probeSlow && f.slowProbes < slowProbesMax:
		f.slowProbes++
		f.insistAt = now.Add(DoubtWait)
	case !now.Before(f.insistAt):
		f.take.Insist, f.doubt, f.more = f.doubt, commandstate.Doubt{}, true
	}
	f.probeAt = now.Add(min(probeEvery, f.insistAt.Sub(now)))
}

// wait returns when there is news, or at a time unless that is zero.
func (f *fetcher) wait(ctx context.Context, until time.Time) {
	var due <-chan time.Time
	if !until.IsZero() {
		due = time.After(time.Until(until))
	}
	select {
	case <-ctx.Done():
	case <-f.box.Changed():
	case <-due:
	}
}

var fates = [...]commandstate.Fate{broker.Acknowledged: commandstate.Acknowledged, broker.Written: commandstate.Written, broker.NotWritten: commandstate.NotWritten}

func (f *fetcher) hear(news broker.News) {
	for _, r := range news.Receipts {
		f.metrics.deliveries[r.Fate].Inc()
		f.flight--
		if delete(f.sending, r.Tag); r.Fate == broker.NotWritten {
			f.sending[r.Tag] = false // until the bell rings for it again
		}
		if r.Fate != broker.Unacknowledged {
			settled := commandstate.Settled{Seq: r.Tag, Fate: fates[r.Fate], Reason: r.Reason}
			if f.mapped != nil {
				settled = f.mapped.settled(settled)
			}
			f.take.Settled = append(f.take.Settled, settled)
		}
	}
	if f.mapped != nil {
		news.Filters = f.mapped.filters()
	}
	if news.Subscribed {
		maps.DeleteFunc(f.sending, func(_ uint64, flying bool) bool { return !flying })
	}
	f.look, f.more = f.look || news.Subscribed, f.more || news.Rung
	if f.take.Filters = news.Filters; len(news.Filters) == 0 {
		f.look, f.more, f.doubt = false, false, commandstate.Doubt{}
	}
}

// step asks the shard once. Most subscriptions find nothing, and a question costs no entry of the log.
func (f *fetcher) step(ctx context.Context) error {
	if !f.more && len(f.take.Settled) == 0 {
		answers, err := f.ask(ctx, f.take.Device, commandstate.Takeable(f.take.Device))
		if err != nil {
			return err
		}
		for _, answer := range answers {
			f.more = len(answer) > 0
		}
		f.look = false
		return nil
	}
	f.take.Skip, f.take.Room = slices.Collect(maps.Keys(f.sending)), commandstate.Window-f.flight
	class := ordinary
	if len(f.take.Settled) > 0 {
		class = urgent
	}
	response, err := f.callBatched(ctx, f.take.Device, f.take.Request(), class)
	if err != nil {
		return err
	}
	taken, err := commandstate.ReadTaken(response)
	if err != nil {
		return err
	}
	f.look, f.more, f.take.Settled = false, false, nil // each receipt of what is sent now asks for more
	if taken.Doubt != f.doubt {
		now := time.Now()
		f.doubt, f.insistAt, f.probeAt, f.slowProbes = taken.Doubt, now.Add(DoubtWait), now.Add(probeEvery), 0
	}
	for _, c := range taken.Commands {
		m, err := f.message(c)
		if err != nil {
			f.take.Settled = append(f.take.Settled, commandstate.Settled{Seq: c.Seq, Fate: commandstate.Unmappable, Reason: err.Error()})
			continue
		}
		f.sending[c.Seq] = true
		f.flight++
		if c.Attempts > 1 {
			f.metrics.again.Inc()
		}
		m.Expires = clock.Micros(time.Now()) + c.Deadline - taken.Now // the clock of this node may be wrong
		f.box.Send(m, c.Seq, c.Attempts > 1)
	}
	return nil
}

func (f *fetcher) message(c *commandstate.Command) (*session.Message, error) {
	if f.mapped != nil {
		return f.mapped.message(c)
	}
	return message(c, c.Under(f.take.Filters)), nil
}

// note decides when the next step may be taken.
func (f *fetcher) note(err error) {
	now := time.Now()
	if err == nil {
		f.failing = time.Time{}
		return
	}
	if f.failing.IsZero() {
		f.failing = now
		f.logger.Debug("cannot fetch commands", "device", f.take.Device, "err", err)
	}
	since := now.Sub(f.failing)
	pause := min(max(since, retryMin), retryMax)
	f.retryAt = now.Add(retry.Jitter(pause))
	if len(f.take.Filters) == 0 && since > settleMax {
		f.take.Settled = nil // the commands stay in doubt
	}
}

// message is a command as a client gets it. With MQTT 5 it tells where to answer.
func message(c *commandstate.Command, kind string) *session.Message {
	format := "json"
	if c.Format() == "cbor" {
		format = "cbor"
	}
	props := appendText([]byte{packets.PropResponseTopic}, commandstate.Prefix+kind+"/"+c.Device+"/executions/"+c.ID+"/response/"+format)
	props = appendText(append(props, packets.PropCorrelationData), c.ID)
	if c.ContentType != "" {
		props = appendText(append(props, packets.PropContentType), c.ContentType)
	}
	if c.Name != "" {
		props = appendText(appendText(append(props, packets.PropUser), "name"), c.Name)
	}
	return &session.Message{Topic: c.Topic(kind), Payload: c.Payload, QoS: 1, Props: props}
}

func appendText(b []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}
