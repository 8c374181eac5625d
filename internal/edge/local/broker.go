package local

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"
	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/relay"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

const (
	connectionsMax = 1000
	receiveMaximum = 256 // unacknowledged publishes of an MQTT 5 client
	topicAliasMax  = 32
	// closeTimeout is the time for a last packet, and for the last publishes at shutdown.
	closeTimeout = time.Second
)

// broker is the MQTT side of a Server. DESIGN.md describes the division of work with mochi.
type broker struct {
	mochi   *mqtt.Server
	intake  edge.Intake
	auth    *authenticator
	faults  *faults
	mapper  *mapping.Mapper
	relay   *relay.Relay
	inbound *semaphore.Weighted // bytes of unacknowledged publishes
	running sync.WaitGroup
	bridged bridgedTopics

	counters counters

	mu            sync.Mutex
	closing       bool
	conns         map[*conn]struct{}
	latest        map[string]*conn // by client ID, until its publishes and will are handled
	sessions      map[string]*clientSession
	subscriptions int
	queuedBytes   int
	retained      map[string]*message
	retainedBytes int
	requesters    map[string]string // client ID of the latest request, by device
}

func newBroker(logger *slog.Logger, intake edge.Intake, auth *authenticator) *broker {
	capabilities := mqtt.NewDefaultServerCapabilities()
	capabilities.MaximumClientWritesPending, capabilities.ReceiveMaximum, capabilities.TopicAliasMaximum = 0, receiveMaximum, topicAliasMax
	capabilities.MaximumSessionExpiryInterval = uint32(sessionExpiryMax / time.Second)
	b := &broker{
		// The framer does the buffering. mochi's log would contain whole packets, including passwords.
		mochi:  mqtt.New(&mqtt.Options{Capabilities: capabilities, ClientNetReadBufferSize: 16, Logger: slog.New(slog.DiscardHandler)}),
		intake: intake, auth: auth, faults: auth.faults, mapper: mapping.New(nil), inbound: semaphore.NewWeighted(inboundBytesMax),
		conns: map[*conn]struct{}{}, latest: map[string]*conn{}, sessions: map[string]*clientSession{},
		retained: map[string]*message{}, requesters: map[string]string{},
	}
	_ = b.mochi.AddHook(&hook{}, nil) // its Init cannot fail
	b.relay = relay.New(logger, b)
	b.mapper.Send = func(topic string, payload []byte) {
		_ = b.distribute(&message{Packet: edge.Packet{Topic: topic, Payload: payload}}) // fails only for retained messages
	}
	b.mapper.Connected = func(client string) bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.latest[client] != nil
	}
	return b
}

// accept serves a connection in the background. conf is nil without TLS.
func (b *broker) accept(socket net.Conn, setting string, conf *tls.Config) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.conns) >= connectionsMax {
		b.faults.report(faultLimit, "connections", connectionsMax, "remote", socket.RemoteAddr().String())
		_ = socket.Close()
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := newConn(ctx, b, socket, conf)
	c.listener, c.abort = setting, cancel
	b.conns[c] = struct{}{}
	b.running.Go(func() {
		defer cancel()
		c.serve(ctx)
	})
}

// reconfigure applies a new policy to the sessions, and ends the connections of disabled listeners.
func (b *broker) reconfigure(enabled []endpoint) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range b.sessions {
		switch {
		case b.auth.policy.Load().account(s.user) != nil:
			b.mirrorAll(s)
		case s.conn != nil:
			s.conn.disconnectLocked(packets.ErrNotAuthorized)
		default:
			b.endSession(s)
		}
	}
	for c := range b.conns {
		if !slices.ContainsFunc(enabled, func(e endpoint) bool { return e.setting == c.listener }) {
			c.disconnectLocked(packets.ErrAdministrativeAction)
		}
	}
}

// close ends all connections without their wills. The listeners must be closed.
func (b *broker) close() {
	b.mu.Lock()
	b.closing = true
	for c := range b.conns {
		c.disconnectLocked(packets.ErrServerShuttingDown)
		defer time.AfterFunc(closeTimeout, c.abort).Stop()
	}
	b.mu.Unlock()
	b.running.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range b.sessions {
		b.endSession(s)
	}
}
