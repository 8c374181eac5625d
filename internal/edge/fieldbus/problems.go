package fieldbus

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	listedMax     = 10               // the list travels over the uplink whenever it changes
	eventLifetime = 10 * time.Minute // a recurring event stays listed, instead of changing the list each time
)

// Problems holds the current faults of a client, one per subject, and logs changes. It is safe for concurrent use.
type Problems struct {
	logger *slog.Logger
	source string

	mu      sync.Mutex
	current map[string]problem
}

type problem struct {
	cause   string
	expires time.Time // zero if it lasts until it is cleared
}

func (p problem) expired() bool { return !p.expires.IsZero() && time.Now().After(p.expires) }

// NewProblems returns an empty list whose entries begin with source.
func NewProblems(logger *slog.Logger, source string) *Problems {
	return &Problems{logger: logger, source: source, current: map[string]problem{}}
}

// Set records the fault of a subject, or clears it if err is nil.
func (p *Problems) Set(subject string, err error) { p.update(subject, problem{cause: Cause(err)}) }

// Event records a fault that has no duration, such as lost values. It stays listed for ten minutes.
func (p *Problems) Event(subject, cause string) {
	p.update(subject, problem{cause, time.Now().Add(eventLifetime)})
}

func (p *Problems) update(subject string, next problem) {
	p.mu.Lock()
	previous := p.current[subject]
	if next.cause == "" {
		delete(p.current, subject)
	} else {
		p.current[subject] = next
	}
	p.mu.Unlock()
	switch {
	case next.cause == previous.cause && !previous.expired():
	case next.cause == "":
		p.logger.Info("fieldbus problem resolved", "source", p.source, "subject", subject)
	default:
		p.logger.Warn("fieldbus problem", "source", p.source, "subject", subject, "err", next.cause)
	}
}

// List returns the faults, sorted by subject.
func (p *Problems) List() (list []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.current, func(_ string, v problem) bool { return v.expired() })
	for _, subject := range slices.Sorted(maps.Keys(p.current)) {
		if len(list) == listedMax {
			return append(list, p.source+": further problems are in the agent's log")
		}
		list = append(list, p.source+": "+subject+": "+p.current[subject].cause)
	}
	return list
}

// Cause describes an error without the parts that differ between attempts, such as the local port. It is "" for nil.
func Cause(err error) string {
	var (
		dns *net.DNSError
		op  *net.OpError
	)
	switch {
	case err == nil:
		return ""
	case errors.As(err, &dns):
		return "cannot resolve " + dns.Name
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "the server closed the connection"
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return "no response within the timeout"
	case errors.As(err, &op):
		return op.Err.Error()
	}
	return err.Error()
}
