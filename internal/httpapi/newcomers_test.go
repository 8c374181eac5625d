package httpapi

import (
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// pipeListener accepts the far ends of pipes.
type pipeListener struct {
	net.Listener
	conns chan net.Conn
}

func (l pipeListener) Accept() (net.Conn, error) {
	if nc, ok := <-l.conns; ok {
		return nc, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error {
	close(l.conns)
	return nil
}

func TestSlowHeadersAreServedAndSilentConnectionsEnd(t *testing.T) {
	const request = "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
	synctest.Test(t, func(t *testing.T) {
		displaced := make(chan bool, 4)
		cfg := (&Config{ConnectionsMax: 2, Unfinished: func(_ net.Addr, d bool) { displaced <- d }}).withDefaults()
		pipes := pipeListener{conns: make(chan net.Conn, 4)}
		bounded := limit(pipes, &cfg)
		srv := &http.Server{Handler: http.NotFoundHandler(), ConnState: bounded.observe, ReadHeaderTimeout: cfg.HeaderTimeout}
		go func() { _ = srv.Serve(bounded) }() // it ends with Close
		defer srv.Close()
		dial := func() net.Conn {
			here, there := net.Pipe()
			pipes.conns <- there
			return here
		}
		ask := func(nc net.Conn) {
			t.Helper()
			defer nc.Close()
			if _, err := nc.Write([]byte(request)); err != nil {
				t.Fatal(err)
			}
			if _, err := nc.Read(make([]byte, 4096)); err != nil {
				t.Fatal(err)
			}
		}

		slow := dial()
		time.Sleep(40 * time.Second)
		ask(slow)

		start := time.Now()
		dial()
		if d := <-displaced; d || time.Since(start) != cfg.HeaderTimeout {
			t.Errorf("a silent connection ended after %v, displaced %v; want a timeout after %v", time.Since(start), d, cfg.HeaderTimeout)
		}

		start = time.Now()
		dial()
		dial()
		ask(dial())
		if d := <-displaced; !d || time.Since(start) > newcomerGrace+time.Second {
			t.Errorf("beside silent connections, a request took %v, displaced %v; want room after %v", time.Since(start), d, newcomerGrace)
		}
	})
}
