package model

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

// respond records the alarms about lost data and accepts the losses, as an operator without a better copy does. The model
// decides whether the loss was permitted.
func (r *run) respond(ctx context.Context, cl *client.Client, st *api.Status) error {
	for _, s := range st.Shards {
		if s.Lost == "" {
			continue
		}
		r.recordAlarm(fmt.Sprintf("shard %d: %s", s.ID, s.Lost))
		if err := cl.AcceptLoss(ctx, s.ID); err != nil {
			return fmt.Errorf("accept the loss of shard %d (%s): %w", s.ID, s.Lost, err)
		}
	}
	return nil
}

func (r *run) recordAlarm(text string) {
	for alarm := range strings.SplitSeq(text, "; the ") {
		if strings.Contains(alarm, "was rolled back") {
			r.alarmDue = false
		} else {
			r.model.reportLoss()
		}
	}
	if !slices.Contains(r.alarms, text) {
		r.cfg.Logger.Info("alarm", "text", text)
		r.alarms = append(r.alarms, text)
	}
}
