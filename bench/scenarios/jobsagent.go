package scenarios

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
)

// agent does the jobs of some devices over one connection of MQTT 5, one request at a time, as a gateway does.
type agent struct {
	*member
	devices []string
	told    map[string]int // how often each has heard of the job

	out    []byte      // packets to write
	asks   [][2]string // topics and payloads that wait; the first is under way
	packet uint16
	done   int
}

// filtersAtOnce are in one SUBSCRIBE.
const filtersAtOnce = 100

func (a *agent) listen(ctx context.Context, addr string) error {
	if _, err := a.connect(ctx, addr); err != nil {
		return err
	}
	for some := range slices.Chunk(a.devices, filtersAtOnce) {
		var filters []string
		for _, id := range some {
			filters = append(filters, "$aws/things/"+id+"/jobs/notify-next")
		}
		if err := a.subscribeTo(filters...); err != nil {
			return err
		}
	}
	return nil
}

// work returns when all its devices have succeeded.
func (a *agent) work(ctx context.Context) error {
	nc := a.nc
	defer context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Now()) })()
	in := bufio.NewReaderSize(nc, 1024)
	for a.done < len(a.devices) {
		if in.Buffered() == 0 && len(a.out) > 0 {
			if _, err := nc.Write(a.out); err != nil {
				return fmt.Errorf("%s: %w", a.id, err)
			}
			a.out = a.out[:0]
		}
		if err := a.take(in); err != nil {
			return fmt.Errorf("%s, after %d of %d devices: %w", a.id, a.done, len(a.devices), errors.Join(err, ctx.Err()))
		}
	}
	return nil
}

// take reads one packet, and does what follows from it.
func (a *agent) take(in *bufio.Reader) error {
	p, err := mqtt.V5.Read(in)
	if err != nil || p.Type == mqtt.Puback {
		return err
	}
	if p.Type != mqtt.Publish {
		return fmt.Errorf("got packet type %d, want PUBLISH", p.Type)
	}
	if p.ID != 0 {
		a.out = mqtt.AppendPuback(a.out, p.ID)
	}
	id, what, _ := strings.Cut(strings.TrimPrefix(p.Topic, "$aws/things/"), "/jobs/")
	switch hasJob := strings.Contains(p.Payload, `"jobDocument"`); {
	case what == "notify-next" && hasJob:
		a.told[id]++
		a.request(id, "start-next", "{}")
	case what == "notify-next":
	case what == "start-next/accepted" && hasJob:
		a.request(id, jobName+"/update", `{"status":"SUCCEEDED","expectedVersion":2}`)
		a.answered()
	case what == jobName+"/update/accepted":
		a.done++
		a.answered()
	default:
		return fmt.Errorf("unexpected message on %s: %q", p.Topic, p.Payload)
	}
	return nil
}

func (a *agent) request(id, call, payload string) {
	if a.asks = append(a.asks, [2]string{"$aws/things/" + id + "/jobs/" + call, payload}); len(a.asks) == 1 {
		a.send()
	}
}

func (a *agent) answered() {
	if a.asks = a.asks[1:]; len(a.asks) > 0 {
		a.send()
	}
}

func (a *agent) send() {
	a.packet = a.packet%60_000 + 1
	a.out = mqtt.V5.AppendPublish(a.out, a.packet, a.asks[0][0], []byte(a.asks[0][1]), false)
}
