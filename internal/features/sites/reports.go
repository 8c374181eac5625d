package sites

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

const (
	problemsMax  = 32
	instancesMax = 8 // remembered to recognize clones
)

func (s *Service) serveStatus(ctx context.Context, c *Conn, r *broker.Request) error {
	status, err := parseStatus(r.Payload)
	if err != nil {
		return err
	}
	check := s.newMarkCheck(ctx, c, status.Mark)
	status.Mark = nil
	var receipt *edgeproto.Receipt
	rec, err := s.records.update(ctx, c.site, c.created, func(rec *record) {
		rec.report(&status, r.Client.Address.Unmap().String(), clock.Micros(r.Received))
		receipt = check.apply(rec, clock.Micros(r.Received))
	})
	if err != nil {
		return err
	}
	if check.histories != nil {
		c.compared = check.histories.positions()
	}
	c.backlog.Store(status.Backlog)
	c.version.Store(rec.version)
	reply, _ := json.Marshal(edgeproto.Reply{Time: clock.Micros(time.Now()), Receipt: receipt}) // strings and integers
	r.Send(edgeproto.TopicReply, reply)
	c.start(ctx, r)
	return nil
}

// parseStatus shortens a long status instead of refusing it, which would keep the site offline.
func parseStatus(payload []byte) (st edgeproto.Status, err error) {
	if err := json.Unmarshal(payload, &st); err != nil {
		return st, &broker.Refusal{Code: codeMalformed, Reason: "invalid status: " + err.Error()}
	}
	if st.Protocol != edgeproto.Version {
		return st, &broker.Refusal{Code: codeRefused, Reason: fmt.Sprintf("the agent uses protocol %d, but the cluster supports %d: upgrade the cluster first", st.Protocol, edgeproto.Version)}
	}
	st.Version, st.Platform, st.Instance = clip(st.Version), clip(st.Platform), clip(st.Instance)
	st.Losses = st.Losses[max(0, len(st.Losses)-edgeproto.LossesMax):]
	for i := range st.Losses {
		l := &st.Losses[i]
		l.Reason, l.Detail, l.From, l.To = clip(l.Reason), clip(l.Detail), min(max(l.From, 0), timeMax), min(max(l.To, 0), timeMax)
	}
	if more := len(st.Problems) - problemsMax; more > 0 {
		st.Problems = append(st.Problems[:problemsMax], fmt.Sprintf("and %d more: see sluice-edge status", more))
	}
	for i := range st.Problems {
		st.Problems[i] = clip(st.Problems[i])
	}
	return st, nil
}

// report applies a status, and notes the alerts that it causes.
func (r *record) report(st *edgeproto.Status, address string, now int64) {
	old := &r.Status
	if len(st.Losses) == 0 && st.Dropped >= old.Dropped && st.Damaged >= old.Damaged {
		st.Losses = old.Losses // an agent omits them until it knows the time
	}
	loss, known := lastLoss(st), lastLoss(old)
	if st.Dropped > old.Dropped || st.Damaged > old.Damaged || loss.Number > 0 && (loss.Number != known.Number || loss.Records != known.Records) {
		r.raise(causeLoss, now, describeLoss(st))
	}
	if !slices.Contains(r.Instances, st.Instance) {
		r.Instances = append(r.Instances[max(0, len(r.Instances)-instancesMax+1):], st.Instance)
	} else if st.Instance != old.Instance {
		r.raise(causeClones, now, fmt.Sprintf("two agents, at %s and %s, use the certificate of this site and disconnect each other: enroll one as another site", r.Address, address))
	}
	r.Status, r.Address, r.Heard = *st, address, now
}

func lastLoss(st *edgeproto.Status) (last edgeproto.Loss) {
	if n := len(st.Losses); n > 0 {
		last = st.Losses[n-1]
	}
	return last
}

func describeLoss(st *edgeproto.Status) string {
	switch loss := lastLoss(st); loss.Reason {
	case edgeproto.LossRolledBack:
		return fmt.Sprintf("the cluster has returned to an earlier state, and lacks up to %d messages that the agent no longer keeps", loss.Messages)
	case edgeproto.LossRefused:
		return fmt.Sprintf("the cluster refused data from the agent: %.200s", loss.Detail)
	}
	return fmt.Sprintf("the agent lost data (in total: %d messages dropped from a full queue, %d damaged records)", st.Dropped, st.Damaged)
}
