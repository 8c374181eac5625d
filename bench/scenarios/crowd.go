package scenarios

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/mqtt"
)

// crowd is many MQTT 5 clients that connect and then have nothing to say.
type crowd struct{ members []*member }

// member is one of them; a connection that is idle has no goroutine here either.
type member struct {
	id      string
	durable bool // a session that stays, a will
	present bool // the broker had its session
	source  byte // last byte of the address it comes from
	nc      net.Conn
	secure  *tls.Config // nil: it speaks no TLS
	resumed bool        // the last handshake was short
}

const (
	crowdWorkers = 128 // clients that connect at the same time: what a node is asked meanwhile
	// crowdPerSource clients share an address: beyond 14,000, half of Linux's range of
	// ports, the kernel takes a millisecond to find a free one.
	crowdPerSource = 10_000
	// ClientsMax is the most clients of one crowd, which has 50 source addresses.
	ClientsMax     = 50 * crowdPerSource
	crowdKeepAlive = 900 // seconds: nobody pings while a scenario runs
	crowdExpiry    = 3600
	crowdWillDelay = 60
)

// newCrowd makes clients that come from addresses 127.0.0.source and the next ones: not
// those of an earlier crowd, whose ports the kernel keeps for a minute.
func newCrowd(prefix string, n int, durable bool, source int) *crowd {
	c := &crowd{}
	for i := range n {
		c.members = append(c.members, &member{id: fmt.Sprintf("%s-%06d", prefix, i), durable: durable, source: byte(source + i/crowdPerSource)})
	}
	return c
}

// connect opens the connection and sends CONNECT; took is from then to the CONNACK, with the handshake of TLS.
func (m *member) connect(ctx context.Context, addr string) (took time.Duration, err error) {
	d := net.Dialer{Timeout: bench.DialMax}
	if strings.HasPrefix(addr, "127.") {
		d.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, m.source)}
	}
	nc, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return 0, fmt.Errorf("connect to %s: %w", addr, err)
	}
	began := time.Now()
	if m.secure != nil {
		nc = tls.Client(nc, m.secure)
	}
	p, err := m.ask(nc, m.hello(), mqtt.Connack)
	if err != nil {
		return time.Since(began), errors.Join(err, nc.Close())
	}
	m.nc, m.present = nc, p.SessionPresent
	if secure, ok := nc.(*tls.Conn); ok {
		m.resumed = secure.ConnectionState().DidResume
	}
	return time.Since(began), nil
}

// subscribe subscribes to the commands of the device that the client is.
func (m *member) subscribe() error { return m.subscribeTo("devices/" + m.id + "/commands") }

// subscribeTo is answered when every node knows the filter.
func (m *member) subscribeTo(filters ...string) error {
	_, err := m.ask(m.nc, mqtt.V5.Subscribe(1, filters...), mqtt.Suback)
	return err
}

// ask sends a packet and waits for the one that answers it.
func (m *member) ask(nc net.Conn, pkt []byte, want mqtt.Type) (mqtt.Packet, error) {
	if err := nc.SetDeadline(time.Now().Add(bench.DialMax)); err != nil {
		return mqtt.Packet{}, err
	}
	p, err := mqtt.V5.Request(nc, pkt, want)
	if err != nil {
		return p, err
	}
	return p, nc.SetDeadline(time.Time{})
}

// hello is the CONNECT: a clean session, or one that stays, with a will.
func (m *member) hello() []byte {
	o := mqtt.Options{ClientID: m.id, Clean: !m.durable, KeepAliveSeconds: crowdKeepAlive}
	if m.durable {
		o.ExpirySeconds = crowdExpiry
		o.WillTopic, o.WillPayload, o.WillDelaySeconds = "fleet/"+m.id, "gone", crowdWillDelay
	}
	return mqtt.V5.Connect(o)
}

// leave says good-bye: no will is sent.
func (m *member) leave() {
	if m.nc == nil {
		return
	}
	_, _ = m.nc.Write(mqtt.Empty(mqtt.Disconnect)) // who is gone does not hear it
	_ = m.nc.Close()
	m.nc = nil
}

// each calls f for all members, crowdWorkers of them at a time.
func (c *crowd) each(ctx context.Context, f func(*member) error) error {
	var wg sync.WaitGroup
	var next atomic.Int64
	errs := make([]error, crowdWorkers)
	for w := range crowdWorkers {
		wg.Go(func() {
			for ctx.Err() == nil {
				i := int(next.Add(1)) - 1
				if i >= len(c.members) {
					return
				}
				if err := f(c.members[i]); err != nil {
					errs[w] = fmt.Errorf("client %s: %w", c.members[i].id, err)
					return
				}
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return ctx.Err()
}

// leave lets all go.
func (c *crowd) leave() {
	for _, m := range c.members {
		m.leave()
	}
}

// timed is each, with the time that every call takes and all of them together.
func (c *crowd) timed(ctx context.Context, f func(*member) (time.Duration, error)) (*hdrhistogram.Histogram, time.Duration, error) {
	hist := hdrhistogram.New(1, bench.LatencyMaxMicros, 3)
	var mu sync.Mutex
	began := time.Now()
	err := c.each(ctx, func(m *member) error {
		took, err := f(m)
		mu.Lock()
		defer mu.Unlock()
		// A value beyond the histogram's end is recorded at its end.
		_ = hist.RecordValue(min(took.Microseconds(), bench.LatencyMaxMicros))
		return err
	})
	return hist, time.Since(began), err
}

// speakTLS makes all clients do so, and resume their sessions or not.
func (c *crowd) speakTLS(resume bool) {
	for _, m := range c.members {
		m.secure = &tls.Config{InsecureSkipVerify: true, ServerName: "node"} // the certificate was made a moment ago
		if resume {
			m.secure.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		}
	}
}
