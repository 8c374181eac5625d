package connectors

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// pullWait is how long a batch fills.
	pullWait = 250 * time.Millisecond
	// The size of a batch adapts so that it arrives in about pullTarget, well within the server's write deadline.
	pullTarget     = 2 * time.Second
	windowBytesMin = 32 << 10
	windowBytesMax = 8 << 20
	// messageBytesMax exceeds the largest message that NATS allows.
	messageBytesMax = 65 << 20
	// largeMessageTimeout lets 1 MiB cross a link of 100 kbit/s.
	largeMessageTimeout = 2 * time.Minute
)

var errMessageTooLarge = errors.New("the next message exceeds the consumer's max_bytes: raise that limit")

// puller fetches batches through one lasting subscription, and waits until the server ends each. The library's Fetch
// drops messages that arrive late, and its Consume prefetches, so that messages become due again while they wait.
type puller struct {
	session *natsSession
	limits  jetstream.ConsumerConfig
	subject string
	inbox   string
	replies *nats.Subscription
	pulls   int
	window  int // bytes
	// redelivering is set while unacknowledged messages are due again.
	redelivering bool
}

type pullRequest struct {
	Batch    int           `json:"batch"`
	MaxBytes int           `json:"max_bytes"`
	Expires  time.Duration `json:"expires"`
}

func newPuller(s *natsSession, domain string, consumer *jetstream.ConsumerInfo) (*puller, error) {
	prefix := jetstream.DefaultAPIPrefix
	if domain != "" {
		prefix = "$JS." + domain + ".API."
	}
	p := &puller{
		session: s,
		limits:  consumer.Config,
		subject: prefix + "CONSUMER.MSG.NEXT." + consumer.Stream + "." + consumer.Name,
		inbox:   s.conn.NewInbox() + ".",
		window:  2 * windowBytesMin,
	}
	var err error
	if p.replies, err = s.conn.SubscribeSync(p.inbox + "*"); err != nil {
		return nil, err
	}
	return p, p.replies.SetPendingLimits(-1, -1) // the requests are the bound
}

// next returns the next batch, which may be empty.
func (p *puller) next(ctx context.Context) ([]*nats.Msg, error) {
	if p.redelivering {
		return p.nextRedeliveries(ctx)
	}
	began := time.Now()
	batch, err := p.pull(ctx, batchRecordsMax, p.window, requestTimeout)
	if errors.Is(err, errMessageTooLarge) {
		batch, err = p.pull(ctx, 1, messageBytesMax, largeMessageTimeout)
	}
	size := 0
	for _, m := range batch {
		size += m.Size()
	}
	if took := time.Since(began); size > p.window/2 || took > pullTarget {
		fitting := float64(size) * float64(pullTarget) / float64(took+1)
		p.window = int(max(windowBytesMin, min(fitting, float64(4*p.window), windowBytesMax)))
	}
	return batch, err
}

// nextRedeliveries requests messages one at a time, because the server puts a redelivery that does not fit into a request
// behind later messages. It ends with the first new message.
func (p *puller) nextRedeliveries(ctx context.Context) (batch []*nats.Msg, _ error) {
	began := time.Now()
	for size := 0; p.redelivering && size < p.window && time.Since(began) < pullTarget; {
		single, err := p.pull(ctx, 1, messageBytesMax, largeMessageTimeout)
		if err != nil {
			return nil, err
		}
		if len(single) == 0 {
			p.redelivering = false
			break
		}
		meta, err := single[0].Metadata()
		if err != nil {
			return nil, err
		}
		p.redelivering = meta.NumDelivered > 1
		batch = append(batch, single[0])
		size += single[0].Size()
	}
	return batch, nil
}

// within applies a limit of a consumer, which is unset unless positive.
func within[T int | time.Duration](value, limit T) T {
	if limit > 0 {
		return min(value, limit)
	}
	return value
}

// pull sends one request. The timeout applies to each message.
func (p *puller) pull(ctx context.Context, count, bytes int, timeout time.Duration) (batch []*nats.Msg, err error) {
	q := pullRequest{
		Batch:    within(within(count, p.limits.MaxRequestBatch), p.limits.MaxAckPending),
		MaxBytes: within(bytes, p.limits.MaxRequestMaxBytes),
		Expires:  within(pullWait, p.limits.MaxRequestExpires),
	}
	body, _ := json.Marshal(q) // numbers cannot fail
	p.pulls++
	reply := p.inbox + strconv.Itoa(p.pulls)
	if err := p.session.conn.PublishRequest(p.subject, reply, body); err != nil {
		return nil, err
	}
	for size := 0; len(batch) < q.Batch && size < q.MaxBytes; {
		m, err := p.receive(ctx, timeout)
		switch {
		case errors.Is(err, nats.ErrTimeout) && len(batch) > 0: // the next request finds out whether the server is gone
			return batch, nil
		case err != nil:
			return nil, err
		case m.Reply != "":
			batch = append(batch, m)
			size += m.Size()
		case m.Subject == reply: // other statuses belong to requests that were already complete
			return batch, statusError(m.Header, len(batch))
		}
	}
	return batch, nil
}

func (p *puller) receive(ctx context.Context, timeout time.Duration) (*nats.Msg, error) {
	for deadline := time.Now().Add(timeout); ctx.Err() == nil; {
		m, err := p.replies.NextMsg(pullWait)
		if !errors.Is(err, nats.ErrTimeout) || time.Now().After(deadline) || p.session.serverError.Load() != nil {
			return m, err
		}
	}
	return nil, ctx.Err()
}

// statusError returns nil for a status that ends a batch normally.
func statusError(h nats.Header, received int) error {
	status, description := h.Get("Status"), h.Get("Description")
	full := strings.EqualFold(description, "Message Size Exceeds MaxBytes")
	switch {
	case full && received == 0:
		return errMessageTooLarge
	case full, status == "404", status == "408", strings.EqualFold(description, "Batch Completed"):
		return nil
	}
	return fmt.Errorf("the server ended the request: %s", cmp.Or(description, status))
}
