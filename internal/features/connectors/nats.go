package connectors

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// natsSession is a connection that has found the connector's stream.
type natsSession struct {
	conn   *nats.Conn
	js     jetstream.JetStream
	stream jetstream.Stream
	// serverError is the last error that the server sent outside a response, such as a permission violation.
	serverError atomic.Pointer[error]
	// denied receives a value when the server refuses a request for lack of permission.
	denied chan struct{}
}

func dialNATS(ctx context.Context, d *definition) (*natsSession, error) {
	tlsConfig, err := d.tlsConfig()
	if err != nil {
		return nil, err
	}
	s := &natsSession{denied: make(chan struct{}, 1)}
	opts := []nats.Option{
		nats.Name("sluice-" + d.name), nats.Timeout(requestTimeout / 2),
		nats.NoReconnect(), // a new session starts at the committed position
		nats.ErrorHandler(s.noteError),
	}
	if tlsConfig != nil {
		opts = append(opts, nats.Secure(tlsConfig))
	}
	switch {
	case d.User != "":
		opts = append(opts, nats.UserInfo(d.User, d.Password))
	case d.Token != "":
		opts = append(opts, nats.Token(d.Token))
	case d.Credentials != "":
		opts = append(opts, nats.UserCredentialBytes([]byte(d.Credentials)))
	}
	if s.conn, err = nats.Connect(strings.Join(d.Servers, ","), opts...); err != nil {
		return nil, fmt.Errorf("connect to NATS: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if d.Domain == "" {
		s.js, err = jetstream.New(s.conn)
	} else {
		s.js, err = jetstream.NewWithDomain(s.conn, d.Domain)
	}
	if err == nil {
		s.stream, err = s.js.Stream(ctx, d.Stream)
	}
	if err != nil {
		s.close()
		return nil, s.explain("look up stream "+d.Stream, err)
	}
	return s, nil
}

func (s *natsSession) noteError(_ *nats.Conn, _ *nats.Subscription, err error) {
	s.serverError.Store(&err)
	if errors.Is(err, nats.ErrPermissionViolation) {
		select {
		case s.denied <- struct{}{}:
		default:
		}
	}
}

// optional makes requests that the connector can do without. If the server denies one, it cancels them at once and
// returns nats.ErrPermissionViolation.
func (s *natsSession) optional(ctx context.Context, requests func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- requests(ctx) }()
	select {
	case err := <-done:
		return err
	case <-s.denied:
		cancel()
		<-done //nolint:errcheck // the denial is the cause
		s.serverError.Store(nil)
		return nats.ErrPermissionViolation
	}
}

// explain adds the server's error, because a request that it refuses only times out.
func (s *natsSession) explain(operation string, err error) error {
	if cause := s.serverError.Load(); cause != nil {
		return fmt.Errorf("%s: %w (%w)", operation, err, *cause)
	}
	return fmt.Errorf("%s: %w", operation, err)
}

func (s *natsSession) close() {
	s.conn.Close()
	if s.js != nil {
		s.js.CleanupPublisher()
	}
}
