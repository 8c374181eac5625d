package million

import (
	"bufio"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/bench/mqtt"
)

// subscriberIDs returns this generator's part of the applications that receive all telemetry.
func (t *loadTest) subscriberIDs() (ids []string) {
	from, to := t.cfg.part(t.spec.Subscribers)
	for i := from; i < to; i++ {
		ids = append(ids, fmt.Sprintf("%ssubscriber-%d", t.owner.prefix(), i))
	}
	return ids
}

// subscribe keeps a clean session connected until ctx ends.
func (t *loadTest) subscribe(ctx context.Context, id string, node int) {
	hello := greeting{options: mqtt.Options{ClientID: id, Clean: true}, filters: []string{"devices/+/telemetry", "gateways/+/telemetry"}}
	for ; ctx.Err() == nil; node++ {
		conn, err := t.logins.dial(ctx, t.cfg.Broker[node%len(t.cfg.Broker)], hello)
		if err == nil {
			err = t.receive(ctx, conn)
		}
		if sleep(ctx, backoffMin) == nil {
			t.noteFailure(id, err)
		}
	}
}

func (t *loadTest) receive(ctx context.Context, conn *link) error {
	defer conn.reset()
	defer context.AfterFunc(ctx, conn.reset)()
	t.subscribed.Add(1)
	defer t.subscribed.Add(-1)
	in := bufio.NewReaderSize(conn, 64<<10)
	mark := strconv.Quote(ownerAttribute)
	var acks []byte
	for {
		p, err := mqtt.V311.Read(in)
		if err != nil {
			return err
		}
		t.delivered.Add(int64(strings.Count(p.Payload, mark)))
		if p.ID != 0 {
			acks = mqtt.AppendPuback(acks, p.ID)
		}
		if in.Buffered() == 0 {
			if _, err := conn.Write(acks); err != nil {
				return err
			}
			acks = acks[:0]
		}
	}
}
