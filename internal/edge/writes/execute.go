package writes

import (
	"context"
	"errors"
	"fmt"
	"math/big"
	"path"
	"time"

	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
)

const (
	// permitLifetime limits the time from asking the cluster to writing.
	permitLifetime = 10 * time.Second
	// recordMargin keeps a record beyond its deadline. The cluster does not reuse an ID within this time.
	recordMargin = 5 * time.Minute
)

var (
	errExpired = errors.New("the command expired before the write")
	errEnded   = errors.New("the command was canceled or has expired")
)

type command struct {
	device, execution string
	payload           []byte
	deadline          time.Time
}

func (s *Service) execute(c *command) {
	now := s.intake.Now()
	r, known := s.journal.find(func(r record) bool { return r.Execution == c.execution && now <= r.Expires })
	if known {
		s.conclude(r)
		return
	}
	r = record{Execution: c.execution, Expires: now + (time.Until(c.deadline) + recordMargin).Microseconds()}
	if target, value, refusal := s.check(c); refusal != nil {
		r.Report = *refusal
	} else {
		written, err := s.write(c, r, target, value)
		r.Report, r.Reported = outcome(written, err), errors.Is(err, errEnded) // a report would replace CANCELED
	}
	s.logger.Info("write command finished", "device", c.device, "command", path.Base(c.execution), "request", fmt.Sprintf("%.200s", c.payload),
		"report", string(r.Report.packet("").Payload))
	if r.Reported {
		s.save(r)
	} else {
		s.conclude(r)
	}
}

func (s *Service) check(c *command) (target fieldbus.Writable, value *big.Rat, refusal *report) {
	sensor, value := parse(c.payload)
	if value == nil {
		return target, nil, rejected("INVALID_REQUEST", `use {"sensor":"NAME","value":NUMBER or BOOLEAN}`)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.devices[c.device] {
		switch {
		case w.Sensor != sensor:
		case w.Limits.Contain(value):
			return w, value, nil
		default:
			return w, nil, rejected("OUT_OF_RANGE", fmt.Sprintf("%s must be from %s to %s", sensor, w.Limits.Min, w.Limits.Max))
		}
	}
	return target, nil, rejected("NOT_WRITABLE", fmt.Sprintf("the gateway's local configuration does not permit writing %.128q", sensor))
}

func (s *Service) write(c *command, r record, target fieldbus.Writable, value *big.Rat) (w fieldbus.Written, err error) {
	r.Report = outcome(w, fmt.Errorf("%w: the agent stopped during the command", fieldbus.ErrOutcomeUnknown))
	if err := s.journal.put(r, s.intake.Now()); err != nil {
		return w, fmt.Errorf("record the command: %w", err)
	}
	ctx, cancel := context.WithTimeout(s.ctx, min(permitLifetime, time.Until(c.deadline)))
	defer cancel()
	switch err := s.obtainPermit(ctx, c.execution); {
	case errors.Is(err, errEnded):
		return w, err
	case time.Now().After(c.deadline):
		return w, errExpired
	case err != nil:
		return w, errors.New("the cluster did not confirm the command: " + fieldbus.Cause(err))
	}
	return target.Write(ctx, value)
}

// obtainPermit reports the command as in progress. The command itself may have been delayed for any time on a stalled link.
func (s *Service) obtainPermit(ctx context.Context, execution string) error {
	verdict := make(chan bool, 1)
	s.mu.Lock()
	link := s.link
	s.verdicts[execution] = verdict
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.verdicts, execution)
	}()
	if link == nil {
		return errors.New("the connection was lost")
	}
	if err := link.Publish(ctx, (&report{Status: "IN_PROGRESS"}).packet(execution)); err != nil {
		return err
	}
	select {
	case accepted := <-verdict:
		if !accepted {
			return errEnded
		}
		return ctx.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// conclude queues a report. If that fails, the next start does.
func (s *Service) conclude(r record) {
	r.Reported = s.intake.Forward(s.ctx, r.Report.packet(r.Execution)) == nil
	s.save(r)
}

func (s *Service) save(r record) {
	if err := s.journal.put(r, s.intake.Now()); err != nil {
		s.logger.Error("cannot record the outcome of a write", "err", err)
	}
}
