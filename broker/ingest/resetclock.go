package ingest

import (
	"cmp"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// A database expires readings by their timestamps, so it would remove those of a device whose clock was reset within minutes.

// staleAfter is below any retention. It spares current messages the lookup.
const staleAfter = time.Minute

// isExpired reports whether a publish has only live messages that the store would remove at once, and its sender cannot be told.
// Otherwise it reports each such message as a loss.
func (p *Pipeline) isExpired(pub *telemetry.Publish, msgs []telemetry.Message) bool {
	expired := 0
	for i := range msgs {
		m := &msgs[i]
		age := time.Duration(m.Received-m.Time) * time.Microsecond
		if age < staleAfter || m.Reason != "" || m.Backfill != telemetry.Live || m.Derived || m.HasUptime() || p.cfg.TimeRetention == nil {
			continue
		}
		if keep := p.cfg.TimeRetention(); keep > 0 && age > keep {
			m.Loss = cmp.Or(m.Loss, reasonExpired(m))
			expired++
		}
	}
	return expired > 0 && expired == len(msgs) && pub.Topic != "" && !pub.Token
}

func reasonExpired(m *telemetry.Message) string {
	return "timestamp " + time.UnixMicro(m.Time).UTC().Format(time.RFC3339) + " is older than store.retention: set the device's clock"
}

func quarantineExpired(pub *telemetry.Publish, msgs []telemetry.Message) []telemetry.Message {
	whole := telemetry.Publish{Device: msgs[0].Device, Payload: pub.Payload, Received: pub.Received, Quarantine: reasonExpired(&msgs[0])}
	if pub.Source != nil {
		whole.Payload = pub.Source
	}
	return whole.Whole(msgs[:0])
}
