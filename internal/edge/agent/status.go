package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/internal/edge/identity"
	"github.com/sluice-iot/sluice/internal/edge/local"
	"github.com/sluice-iot/sluice/internal/edge/uplink"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

const (
	statusTimeout = 10 * time.Second
	// These limit the cost of a report on the uplink.
	problemsMax     = 16
	problemBytesMax = 400
)

// Status is the output of `sluice-edge status`.
type Status struct {
	Site string `json:"site"`
	uplink.State
	edgeproto.Status
	local.Counts
	Time               time.Time `json:"time"`
	TimeConfirmed      bool      `json:"time_confirmed"`
	CertificateExpires time.Time `json:"certificate_expires"`
}

func (a *agent) collect() edgeproto.Status {
	s := edgeproto.Status{Protocol: edgeproto.Version, Version: a.options.Version, Platform: runtime.GOOS + "/" + runtime.GOARCH, Instance: a.instance}
	a.queue.Report(&s)
	s.Problems = slices.Concat(s.Problems, a.manager.Problems(), a.renewer.Problems(), a.local.Problems(), a.monitor.Problems(), a.writes.Problems(), a.sources.problems())
	return s
}

// report returns the status for the cluster.
func (a *agent) report() edgeproto.Status {
	s := a.collect()
	if len(s.Problems) > problemsMax {
		s.Problems = append(s.Problems[:problemsMax-1], "there are more problems: run `sluice-edge status` on the gateway")
	}
	for i, problem := range s.Problems {
		s.Problems[i] = problem[:min(len(problem), problemBytesMax)]
	}
	return s
}

func (a *agent) status() Status {
	s := Status{Site: a.identity.Site, Status: a.collect(), Time: time.UnixMicro(a.queue.Now()).UTC()}
	s.Counts = a.local.Counts()
	_, s.TimeConfirmed = a.queue.Time()
	if u := a.uplink.Load(); u != nil {
		s.State = u.State()
	}
	if id, err := identity.Load(a.options.Dir); err == nil {
		s.CertificateExpires = id.Leaf().NotAfter
	}
	return s
}

// withSocket names the status socket through a descriptor, because the path of a socket is limited to 107 bytes.
func withSocket(dir string, use func(path string) error) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return use(fmt.Sprintf("/proc/self/fd/%d/status.sock", f.Fd()))
}

func (a *agent) serveStatus(ctx context.Context) {
	err := withSocket(a.options.Dir, func(path string) error {
		_ = os.Remove(path) // left by a crash; Listen reports if it stays
		listener, err := net.Listen("unix", path)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { listener.Close() })
		for {
			if conn, err := listener.Accept(); err == nil {
				_ = conn.SetDeadline(time.Now().Add(statusTimeout))
				_ = json.NewEncoder(conn).Encode(a.status()) // the client has gone if this fails
				conn.Close()
			} else if !retry.Wait(ctx, time.Second) {
				return nil
			}
		}
	})
	if err != nil {
		a.logger.Warn("`sluice-edge status` is unavailable", "err", err)
	}
}

// ReadStatus asks the agent that runs in a data directory.
func ReadStatus(dir string) (s Status, err error) {
	if _, err := identity.Load(dir); err != nil {
		return s, err
	}
	err = withSocket(dir, func(path string) error {
		conn, err := net.Dial("unix", path)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
			return fmt.Errorf("no agent is running in %s", dir)
		} else if err != nil {
			return err
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(statusTimeout))
		return json.NewDecoder(conn).Decode(&s)
	})
	return s, err
}
