package main

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/sluice-iot/sluice/internal/edge/agent"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

func statusCommand(flags *flag.FlagSet) action {
	dir, asJSON := dataFlag(flags), flags.Bool("json", false, "Print JSON")
	return func(context.Context) error {
		s, err := agent.ReadStatus(*dir)
		if err != nil {
			return err
		}
		if *asJSON {
			return json.NewEncoder(os.Stdout).Encode(s)
		}
		printStatus(&s)
		return nil
	}
}

func printStatus(s *agent.Status) {
	line := func(label, format string, args ...any) {
		fmt.Printf("%-13s%s\n", label, obs.OneLine(fmt.Sprintf(format, args...)))
	}
	line("Site", "%s (sluice-edge %s, %s)", s.Site, s.Version, s.Platform)
	if s.Connected {
		line("Uplink", "connected to %s", s.Address)
	} else {
		line("Uplink", "offline: %s", cmp.Or(s.Error, "connecting"))
	}
	line("Backlog", "%d messages; the queue is %d%% full", s.Backlog, 100*s.QueueBytes/max(s.QueueBytesMax, 1))
	if s.KeptBytes > 0 {
		line("Kept", "%d bytes of delivered batches, to refill a restored cluster", s.KeptBytes)
	}
	if s.Replayed > 0 {
		line("Replayed", "%d retained messages of bridges were not stored again", s.Replayed)
	}
	if s.Unrouted > 0 {
		line("Unrouted", "%d messages were not stored, forwarded or delivered; the latest on %q", s.Unrouted, s.UnroutedTopic)
	}
	if !s.TimeConfirmed {
		line("Clock", "%s, to be confirmed by the cluster", s.Time.Format(time.RFC3339))
	}
	line("Certificate", "expires %s", s.CertificateExpires.Format(time.RFC3339))
	for _, loss := range s.Losses {
		line("Lost", "%s", describeLoss(loss))
	}
	for _, problem := range s.Problems {
		line("Problem", "%s", problem)
	}
}

func describeLoss(l edgeproto.Loss) string {
	text := l.Reason
	if l.Records > 0 {
		text += fmt.Sprintf(": %d messages in %d records", l.Messages, l.Records)
	}
	if l.From != 0 && l.To != 0 {
		text += ", received from " + time.UnixMicro(l.From).UTC().Format(time.RFC3339) + " to " + time.UnixMicro(l.To).UTC().Format(time.RFC3339)
	}
	if l.Detail != "" {
		text += ": " + l.Detail
	}
	return text
}
