package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// laterShown bounds the notes about single changes.
	laterShown     = 50
	auditPageBytes = 4 << 20
)

// withdrawals are the words in the name of an audited action that takes something away.
var withdrawals = []string{
	"revoke", "delete", "remove", "cancel", "close", "retire", "suspend", "pause", "rollback", "logins", "log-out", "disable",
}

// undone returns the notes about changes that the restore of a backup loses, and the changes that it repeats.
// A later backup has both in its audit log.
func (x *restore) undone(ctx context.Context) ([]string, []repetition) {
	r, m := x.repo, x.m
	notes := []string{fmt.Sprintf("changes after %s are undone, so repeat them: %s", m.Time.UTC().Format(time.RFC3339), holdstate.Undone)}
	ids, err := r.List(ctx)
	if err == nil && (len(ids) == 0 || ids[len(ids)-1] == m.ID) {
		return notes, nil
	}
	var acts []audit.Record
	if err == nil {
		acts, err = r.withdrawalsAfter(ctx, ids[len(ids)-1], m.Time)
	}
	if err != nil {
		return append(notes, fmt.Sprintf("the latest backup could not be searched for such changes: %v", err)), nil
	}
	repeated, acts := x.sortOut(acts)
	counts := map[string]int{}
	for i := range acts {
		if i < laterShown {
			notes = append(notes, "undone, according to the latest backup: "+describeAct(&acts[i]))
		} else {
			counts[acts[i].Action]++
		}
	}
	for _, action := range slices.Sorted(maps.Keys(counts)) {
		notes = append(notes, fmt.Sprintf("also undone: %s, %d more times; restore the latest backup with --isolated to read its audit log", action, counts[action]))
	}
	return notes, repeated
}

func describeAct(act *audit.Record) string {
	text := strings.TrimSpace(fmt.Sprintf("%s %s %s", act.Time, act.Action, act.Target))
	for _, key := range slices.Sorted(maps.Keys(act.Details)) {
		if key != "previous" {
			text += fmt.Sprintf(" %s=%.200q", key, act.Details[key])
		}
	}
	return text
}

// withdrawalsAfter reads the audit log of a backup.
func (r *Repository) withdrawalsAfter(ctx context.Context, id ID, after time.Time) (acts []audit.Record, _ error) {
	m, err := r.Manifest(ctx, id)
	if err != nil {
		return nil, err
	}
	logs, err := r.spoolLogs(ctx, m)
	if err != nil {
		return nil, err
	}
	defer logs.close()
	home := telemetry.ShardOf(chain.Home, m.Cluster.Shards)
	state, err := r.replay(ctx, m, logs, home, m.Shards[home].latest(), nil)
	if err != nil {
		return nil, err
	}
	defer state.Close()
	for seq := uint64(0); ; {
		response, err := state.Query(chain.Kind, chain.AskLines(chain.Acts, seq, after.UnixMicro(), auditPageBytes))
		if err != nil {
			return nil, err
		}
		page, err := chain.ReadLines(response)
		if err != nil || len(page.Lines) == 0 {
			return acts, err
		}
		for _, line := range page.Lines {
			var act audit.Record
			if err := json.Unmarshal(line, &act); err != nil || act.Chain == nil {
				return nil, fmt.Errorf("decode the audit record after %d", seq)
			}
			seq = act.Chain.Seq
			if withdraws(&act, after) {
				acts = append(acts, act)
			}
		}
	}
}

func withdraws(act *audit.Record, after time.Time) bool {
	began, err := time.Parse(time.RFC3339Nano, act.Time)
	if err != nil || began.Before(after) || act.Outcome == audit.Refused || act.Details["dry_run"] == "true" {
		return false
	}
	return slices.ContainsFunc(strings.Split(act.Action, "-"), func(word string) bool { return slices.Contains(withdrawals, word) })
}
