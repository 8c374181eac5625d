package patterns

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/bench/mqtt"
)

// client is an MQTT connection.
type client struct {
	net.Conn
	reader *bufio.Reader
}

func (r *run) connect(ctx context.Context) error {
	err := forEach(ctx, r.Subscribers, func(i int) (err error) {
		if r.subscribers[i], err = r.dialSubscriber(ctx, i, !r.Durable); err != nil {
			return err
		}
		if err := r.subscribers[i].request(mqtt.V311.Subscribe(1, r.filter(i)), mqtt.Suback); err != nil {
			return fmt.Errorf("subscribe to %s: %w", r.filter(i), err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return forEach(ctx, r.Publishers, func(i int) error {
		c, err := r.dial(ctx, i, fmt.Sprintf("%s-p%d", r.Prefix, i), true)
		if err == nil {
			r.publishers[i] = newPublisher(r, c, i)
		}
		return err
	})
}

// dialSubscriber makes all pairs of publisher node and subscriber node equally frequent, as a load balancer does.
func (r *run) dialSubscriber(ctx context.Context, i int, clean bool) (*client, error) {
	return r.dial(ctx, i+i/len(r.Addrs), fmt.Sprintf("%s-s%d", r.Prefix, i), clean)
}

func (r *run) dial(ctx context.Context, node int, id string, clean bool) (*client, error) {
	dialer := net.Dialer{Timeout: connectTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", r.Addrs[node%len(r.Addrs)])
	if err != nil {
		return nil, fmt.Errorf("connect %s: %w", id, err)
	}
	c := &client{Conn: conn, reader: bufio.NewReader(conn)}
	connect := mqtt.V311.Connect(mqtt.Options{ClientID: id, Clean: clean, Username: r.Username, Password: r.Password})
	if err := c.request(connect, mqtt.Connack); err != nil {
		return nil, errors.Join(fmt.Errorf("connect %s: %w", id, err), c.Close())
	}
	return c, nil
}

func (c *client) request(packet []byte, want mqtt.Type) error {
	if err := c.SetDeadline(time.Now().Add(connectTimeout)); err != nil {
		return err
	}
	if _, err := mqtt.V311.Request(c, packet, want); err != nil {
		return err
	}
	return c.SetDeadline(time.Time{})
}

// disconnect may be called repeatedly, so it ignores the errors of Close.
func (r *run) disconnect() {
	for _, p := range r.publishers {
		if p != nil {
			_ = p.conn.Close()
		}
	}
	for _, c := range r.subscribers {
		if c != nil {
			_ = c.Close()
		}
	}
}

// removeSessions replaces each durable session with a clean one.
func (r *run) removeSessions(ctx context.Context) error {
	return forEach(ctx, r.Subscribers, func(i int) error {
		if !r.Durable || r.subscribers[i] == nil {
			return nil
		}
		c, err := r.dialSubscriber(ctx, i, true)
		if err != nil {
			return fmt.Errorf("remove session: %w", err)
		}
		return c.Close()
	})
}

// forEach calls f concurrently for 0 to n-1, and stops at the first error.
func forEach(ctx context.Context, n int, f func(int) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(dialsMax)
	for i := 0; i < n && running.Err() == nil; i++ {
		group.Go(func() error { return f(i) })
	}
	return cmp.Or(group.Wait(), ctx.Err())
}
