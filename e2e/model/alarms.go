package model

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// rollbackAlarm begins the alarm about a log that is behind its database. It promises that stored rows are kept.
const rollbackAlarm = "the log of shard "

// respond records the alarms about lost data and accepts the losses, as an operator without a better copy does. The model
// decides whether the loss was permitted.
func (r *run) respond(ctx context.Context, cl *client.Client, st *v1.Status) error {
	for _, s := range st.Shards {
		if s.Lost == "" {
			continue
		}
		r.recordAlarm(s.Lost)
		if r.rolledBack { // the alarm asks for this, and accepting the loss resumes the retention rules
			if err := r.restoreGroup(ctx, cl); err != nil {
				return err
			}
		}
		if err := cl.AcceptLoss(ctx, s.ID); err != nil {
			return fmt.Errorf("accept the loss of shard %d (%s): %w", s.ID, s.Lost, err)
		}
	}
	return r.resumeHold(ctx, cl, st)
}

func (r *run) recordAlarm(text string) {
	if strings.Contains(text, rollbackAlarm) {
		r.alarmDue = false
	}
	if !strings.HasPrefix(text, rollbackAlarm) { // an alarm about missing rows comes first
		r.model.reportLoss()
		r.follower.lose()
	}
	r.unreported = 0
	if !slices.Contains(r.alarms, text) {
		r.cfg.Logger.Info("alarm", "text", text)
		r.alarms = append(r.alarms, text)
	}
}
