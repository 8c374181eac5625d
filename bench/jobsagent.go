package bench

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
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

// filtersAtOnce are in one SUBSCRIBE: member.ask reads short answers.
const filtersAtOnce = 100

func (a *agent) listen(ctx context.Context, addr string) error {
	if _, err := a.connect(ctx, addr); err != nil {
		return err
	}
	for some := range slices.Chunk(a.devices, filtersAtOnce) {
		body := []byte{0, 1, 0}
		for _, id := range some {
			body = append(appendText(body, "$aws/things/"+id+"/jobs/notify-next"), 1)
		}
		codes, err := a.ask(a.nc, packetOf(0x82, body), 0x90)
		if err != nil {
			return err
		}
		if worst := slices.Max(codes[3:]); worst >= 0x80 {
			return refusal(worst)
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
	first, err := in.ReadByte()
	if err != nil {
		return err
	}
	n, err := binary.ReadUvarint(in)
	if err != nil {
		return err
	}
	body := make([]byte, min(n, 1<<20))
	if _, err := io.ReadFull(in, body); err != nil || first == 0x40 { // PUBACK
		return err
	}
	if first>>4 != 3 || len(body) < 2 || len(body) < 4+int(binary.BigEndian.Uint16(body)) {
		return fmt.Errorf("got packet %#x: %q", first, body)
	}
	end := 2 + int(binary.BigEndian.Uint16(body))
	if first&6 != 0 {
		a.out = append(a.out, 0x40, 2, body[end], body[end+1])
	}
	id, what, _ := strings.Cut(strings.TrimPrefix(string(body[2:end]), "$aws/things/"), "/jobs/")
	switch hasJob := bytes.Contains(body[end:], []byte(`"jobDocument"`)); {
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
		return fmt.Errorf("got %q", body)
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
	body := append(binary.BigEndian.AppendUint16(appendText(nil, a.asks[0][0]), a.packet), 0)
	a.out = append(a.out, packetOf(0x32, append(body, a.asks[0][1]...))...)
}
