package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/slowlink"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

func (n *node) serveHTTP(ctx context.Context) (func() error, error) {
	guard, err := n.openGuard(ctx)
	if err != nil {
		return nil, err
	}
	n.httpGuard.Store(guard)
	srv, err := n.newServer(guard)
	if err != nil {
		return nil, err
	}
	n.server = srv
	if err := n.mountConsole(srv); err != nil {
		return nil, err
	}
	l, err := n.sys.open(n.cfg.HTTP.Listen)
	if err != nil {
		return nil, inUse("http.listen", err)
	}
	l = slowlink.Listener(l)
	if t := n.cfg.HTTP.TLS; t.Cert != "" {
		conf, err := t.files().Config(n.logger)
		if err != nil {
			return l.Close, fmt.Errorf("http.tls: %w", err)
		}
		l = tls.NewListener(l, n.tickets.Config(tlsfiles.Shared(n.forDevices(t, conf), tlsfiles.Service{Protocols: httpProtocols, Config: conf})))
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 2)
	n.running.Go(func() { done <- srv.Serve(ctx, l) })
	shared := func() error { return nil }
	if n.cfg.Shared.Listen != "" {
		n.shared = newSharedPort()
		shared = func() error { return srv.ServeBeside(ctx, n.shared, n.shared.first(&n.cfg)) }
	}
	n.running.Go(func() { done <- shared() })
	return func() error {
		cancel()
		return errors.Join(<-done, <-done)
	}, nil
}
