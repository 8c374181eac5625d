package local

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/netutil"

	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// acceptPause follows a failed accept, such as for lack of file descriptors.
const acceptPause = 100 * time.Millisecond

type listener struct {
	net.Listener
	http *http.Server // nil for MQTT
}

// loadTLS returns nil if no listener uses TLS.
func (s *Server) loadTLS(cfg Config) (*tls.Config, error) {
	if cfg.MQTT.TLSListen == "" && cfg.HTTP.TLSListen == "" {
		return nil, nil
	}
	files := tlsfiles.Files{Cert: cfg.TLS.Cert, Key: cfg.TLS.Key, ClientCA: cfg.TLS.ClientCA, ClientAuth: tlsfiles.ClientAuthNone}
	if files.ClientCA != "" {
		files.ClientAuth = tlsfiles.ClientAuthOptional
	}
	conf, err := files.Config(s.logger)
	if err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	return conf, nil
}

// currentTLS verifies certificates by the agent's clock, which is plausible even if the system's is not set.
func (s *Server) currentTLS(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	conf, err := s.tls.Load().GetConfigForClient(hello)
	if err != nil {
		return nil, err
	}
	conf = conf.Clone()
	conf.Time = func() time.Time { return time.UnixMicro(s.deps.Intake.Now()) }
	return conf, nil
}

// bind opens the sockets of the new endpoints. If they need the port of an obsolete listener, as from :1883 to
// 127.0.0.1:1883, it closes that listener first, and restores it after an error.
func (s *Server) bind(wanted []endpoint) (map[endpoint]net.Listener, error) {
	bound, displaced := map[endpoint]net.Listener{}, map[endpoint]string{}
	for _, e := range wanted {
		if s.listeners[e] != nil {
			continue
		}
		_, port, _ := net.SplitHostPort(e.address) // validated
		for old, l := range s.listeners {
			if address := l.Addr().String(); !slices.Contains(wanted, old) && strings.HasSuffix(address, ":"+port) {
				displaced[old] = address
				s.stop(old)
			}
		}
		ln, err := net.Listen("tcp", e.address)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w", e.setting, err), s.unbind(bound, displaced))
		}
		bound[e] = ln
	}
	return bound, nil
}

func (s *Server) unbind(bound map[endpoint]net.Listener, displaced map[endpoint]string) (errs error) {
	for _, ln := range bound {
		_ = ln.Close()
	}
	for e, address := range displaced {
		if ln, err := net.Listen("tcp", address); err != nil {
			errs = errors.Join(errs, fmt.Errorf("restore %s: %w", e.setting, err))
		} else {
			s.start(e, ln)
		}
	}
	return errs
}

func (s *Server) replaceListeners(wanted []endpoint, bound map[endpoint]net.Listener) {
	for e := range s.listeners {
		if !slices.Contains(wanted, e) {
			s.stop(e)
		}
	}
	for e, ln := range bound {
		s.start(e, ln)
	}
}

func (s *Server) start(e endpoint, ln net.Listener) {
	l := &listener{Listener: ln}
	s.listeners[e] = l
	s.logger.Info("listening", "listener", e.setting, "addr", ln.Addr().String())
	var conf *tls.Config
	if e.tls {
		conf = &tls.Config{GetConfigForClient: s.currentTLS}
	}
	if e.http {
		l.http = s.http.newServer()
		if ln = netutil.LimitListener(ln, httpConnectionsMax); e.tls {
			ln = tls.NewListener(ln, conf)
		}
		s.running.Go(func() { _ = l.http.Serve(ln) }) // it retries until the listener is closed
		return
	}
	s.running.Go(func() {
		for {
			switch socket, err := ln.Accept(); {
			case err == nil:
				s.broker.accept(socket, e.setting, conf)
			case errors.Is(err, net.ErrClosed):
				return
			default:
				s.auth.faults.report(faultLimit, "err", err)
				time.Sleep(acceptPause)
			}
		}
	})
}

// stop closes a listener. Its MQTT connections stay open, and its HTTP requests have a moment to finish.
func (s *Server) stop(e endpoint) {
	l := s.listeners[e]
	delete(s.listeners, e)
	if _ = l.Close(); l.http == nil {
		return
	}
	s.running.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		if l.http.Shutdown(ctx) != nil {
			_ = l.http.Close()
		}
	})
}
