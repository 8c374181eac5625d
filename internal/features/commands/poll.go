package commands

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
)

// NextCommand returns the oldest command of a device that polls, with its remaining time, or nil. Only a report proves
// that the command has arrived, so later calls return it again, within the limits for redeliveries.
func (s *Service) NextCommand(ctx context.Context, device string, allow func(auth.Action, string) bool) (*commandstate.Command, time.Duration, error) {
	filter := commandstate.Prefix + "things/" + device + "/executions/+/request/#"
	denied := &broker.Refusal{Code: packets.ErrNotAuthorized.Code, Reason: "no policy allows receiving " + filter}
	if !allow(auth.Subscribe, filter) {
		return nil, 0, denied
	}
	answers, err := s.ask(ctx, device, commandstate.Takeable(device))
	waiting := false
	for _, answer := range answers {
		waiting = len(answer) > 0
	}
	if err != nil || !waiting {
		return nil, 0, err
	}
	take := commandstate.Take{Device: device, Holder: rand.Uint64() | 1<<63, Filters: []string{filter}, Room: 1}
	taken, err := s.takeOnce(ctx, &take)
	if err == nil && len(taken.Commands) == 0 && taken.Doubt != (commandstate.Doubt{}) {
		take.Insist = taken.Doubt
		taken, err = s.takeOnce(ctx, &take)
	}
	if err != nil || len(taken.Commands) == 0 {
		return nil, 0, err
	}
	c := taken.Commands[0]
	if !allow(auth.Receive, c.Topic("things")) {
		take.Filters, take.Settled = nil, []commandstate.Settled{{Seq: c.Seq, Fate: commandstate.NotWritten, Reason: denied.Reason}}
		if _, err := s.takeOnce(ctx, &take); err != nil {
			return nil, 0, err
		}
		return nil, 0, denied
	}
	s.metrics.deliveries[broker.Written].Inc()
	if c.Attempts > 1 {
		s.metrics.again.Inc()
	}
	return c, time.Duration(c.Deadline-taken.Now) * time.Microsecond, nil
}

func (s *Service) takeOnce(ctx context.Context, take *commandstate.Take) (commandstate.Taken, error) {
	response, err := s.callBatched(ctx, take.Device, take.Request(), ordinary)
	if err != nil {
		return commandstate.Taken{}, err
	}
	return commandstate.ReadTaken(response)
}
