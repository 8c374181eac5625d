package state

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// What a message of telemetry may have; fields beyond that have no history.
const (
	sensorsMax         = 1024
	sensorNameBytesMax = 128
)

// record stores the numbers and Booleans of an update as readings, at the time of its entry: a repeat gives the same ones,
// which are stored once.
func (s *Service) record(ctx context.Context, r *request, o outcome) error {
	prefix := "shadow"
	if r.id.Name != "" {
		prefix += ":" + r.id.Name
	}
	sensors := r.patch.sensors(nil, prefix)
	if len(sensors) == 0 {
		return nil
	}
	payload := fmt.Appendf(nil, `{"timestamp":%d,"sensors":{%s}}`, o.at, strings.Join(sensors, ","))
	got := make(chan telemetry.Result, 1)
	s.deps.Ingest(&telemetry.Publish{Device: r.id.Thing, Payload: payload, Received: clock.Micros(time.Now()), QoS: 1}, func(res telemetry.Result) { got <- res })
	select {
	case <-ctx.Done():
		return fmt.Errorf("the shadow of %s was updated, but its history may not have been: %w", r.id.Thing, ctx.Err())
	case res := <-got:
		if res.Unknown > 0 {
			return fmt.Errorf("the shadow of %s was updated, but its history may not have been: %s: %w", r.id.Thing, res.Reason, store.ErrUnavailable)
		}
		return nil // what is refused is in the ledger
	}
}

// sensors appends the leaves that can be readings, as members of JSON that are named by their paths.
func (v *value) sensors(out []string, path string) []string {
	if len(path) > sensorNameBytesMax || len(out) == sensorsMax || strings.Contains(path, `\`) {
		return out
	}
	switch v.kind {
	case object:
		for _, m := range v.members {
			out = m.sensors(out, path+"."+m.key)
		}
	case scalar:
		if _, err := strconv.ParseFloat(v.text, 64); err == nil || v.text == "true" || v.text == "false" {
			out = append(out, `"`+path+`":`+v.text)
		}
	}
	return out
}
