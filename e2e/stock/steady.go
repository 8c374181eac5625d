package stock

import (
	"context"
	_ "embed" // for steady.py
	"encoding/csv"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

//go:embed steady.py
var steadyScript string

// Steady is a set of Paho devices and gateways that publish at a constant rate through HAProxy, and time each message.
type Steady struct{ clients *Clients }

// StartSteady needs an open cluster, and uses only Binary, Dir and Nodes of the configuration.
func StartSteady(ctx context.Context, cfg Config) (*Steady, error) {
	c := newClients(cfg)
	if err := c.start(ctx, c.install, c.createDir, c.startSteady); err != nil {
		return nil, err
	}
	return &Steady{c}, nil
}

func (c *Clients) startSteady(context.Context) error {
	port, err := devcluster.FreePorts(1)
	if err != nil {
		return err
	}
	balancer := fmt.Sprint("127.0.0.1:", port)
	if err := c.startBalancer(balancer); err != nil {
		return err
	}
	if err := c.write("steady.py", steadyScript); err != nil {
		return err
	}
	_, err = c.spawn("steady", python, "steady.py", balancer)
	return err
}

// Close kills the programs.
func (s *Steady) Close() { s.clients.Close() }

type timedMessage struct {
	group       string
	sent, acked time.Time
}

// messages reads the clients' record, by message number.
func (s *Steady) messages() (map[int]timedMessage, error) {
	text, err := os.ReadFile(s.clients.path("steady.txt"))
	if err != nil {
		return nil, err
	}
	out := map[int]timedMessage{}
	for line := range strings.Lines(string(text)) {
		if !strings.HasSuffix(line, "\n") {
			break // still being written
		}
		var event, group string
		var number int
		var micros int64
		if _, err := fmt.Sscan(line, &event, &group, &number, &micros); err != nil {
			return nil, fmt.Errorf("parse %q: %w", line, err)
		}
		if event == "sent" {
			out[number] = timedMessage{group: group, sent: time.UnixMicro(micros)}
		} else {
			out[number] = timedMessage{group, out[number].sent, time.UnixMicro(micros)}
		}
	}
	return out, s.clients.failure()
}

// Service describes the messages that one group of clients sent in a period.
type Service struct {
	Sent, Unanswered int
	P99              time.Duration // of the answered ones
	Settled          time.Duration // from the start of the period until the last wait of over a second ended
}

// Measure returns the service of "devices" and of "gateways".
func (s *Steady) Measure(from, to time.Time) (map[string]Service, error) {
	messages, err := s.messages()
	out := map[string]Service{}
	waits := map[string][]time.Duration{}
	for _, m := range messages {
		if m.sent.Before(from) || m.sent.After(to) {
			continue
		}
		service := out[m.group]
		service.Sent++
		if m.acked.IsZero() {
			service.Unanswered++
		} else {
			waits[m.group] = append(waits[m.group], m.acked.Sub(m.sent))
		}
		if m.acked.Sub(m.sent) > time.Second {
			service.Settled = max(service.Settled, m.acked.Sub(from))
		}
		out[m.group] = service
	}
	for group, all := range waits {
		slices.Sort(all)
		service := out[group]
		service.P99 = all[len(all)*99/100]
		out[group] = service
	}
	return out, err
}

// Check verifies that each message acknowledged so far is stored exactly once.
func (s *Steady) Check(ctx context.Context) error {
	messages, err := s.messages()
	if err != nil {
		return err
	}
	text, err := s.clients.cfg.sluice(ctx, "export", "--attributes=", "--sensor", "number")
	if err != nil {
		return err
	}
	lines, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil {
		return err
	}
	stored := map[float64]int{}
	for _, line := range lines[min(1, len(lines)):] { // device_id, time, sensor, value
		value, err := strconv.ParseFloat(line[3], 64)
		if err != nil {
			return fmt.Errorf("parse exported line %q: %w", line, err)
		}
		stored[value]++
	}
	for number, m := range messages {
		if count := stored[float64(number)]; !m.acked.IsZero() && count != 1 {
			return fmt.Errorf("acknowledged message %d is stored %d times", number, count)
		}
	}
	return nil
}
