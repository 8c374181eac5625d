package million

import (
	"cmp"
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	apiclient "github.com/sluice-iot/sluice/api/client"
)

// RowCounts compares the stored readings of a load test with the acknowledged ones.
type RowCounts struct {
	Expected   int64 `json:"expected"`
	Missing    int64 `json:"missing"`
	Twice      int64 `json:"twice"`
	Foreign    int64 `json:"never_sent"` // a wrong value counts here, and as missing
	Incomplete bool  `json:"incomplete,omitempty"`
}

func (r *RowCounts) add(other RowCounts) {
	r.Expected += other.Expected
	r.Missing += other.Missing
	r.Twice += other.Twice
	r.Foreign += other.Foreign
	r.Incomplete = r.Incomplete || other.Incomplete
}

// exportRowsMax bounds the memory of the comparison, and the work that a killed node wastes.
const exportRowsMax = 1_000_000

// verify exports all readings of the group since the start of the test.
func (g *group) verify(ctx context.Context, total *RowCounts) error {
	for client := 0; client < g.clients; {
		expected := g.expect(client)
		g.test.cluster.progress("verifying: %d readings compared", total.Expected)
		query := expected.query()
		err := g.test.cluster.do(ctx, "export readings", func(ctx context.Context, api *apiclient.Client) error {
			body, err := api.Export(ctx, query)
			if err != nil {
				return err
			}
			defer body.Close()
			counts, err := expected.compare(body)
			if err == nil {
				total.add(counts)
			}
			return err
		})
		if err != nil {
			return err
		}
		client += len(expected.offsets)
	}
	return nil
}

// expectation numbers the readings that consecutive clients have sent.
type expectation struct {
	group       *group
	first       int     // client
	offsets     []int64 // the number of each client's first reading
	sent, acked int64   // readings
}

func (g *group) expect(first int) *expectation {
	e := &expectation{group: g, first: first}
	for client := first; client < g.clients && e.sent < exportRowsMax; client++ {
		c := g.timingOf(client)
		sent, acked := g.publishes(client)
		e.offsets = append(e.offsets, e.sent)
		e.sent += c.messages(sent) * int64(g.spec.Sensors)
		e.acked += c.messages(acked) * int64(g.spec.Sensors)
	}
	return e
}

// devices returns the range of the clients' devices.
func (e *expectation) devices() (from, to int) {
	return e.group.firstDevice(e.first), e.group.firstDevice(e.first + len(e.offsets))
}

func (e *expectation) query() apiclient.ExportQuery {
	from, to := e.devices()
	where := fmt.Sprintf("id >= %q and id <= %q", e.group.format.id(from), e.group.format.id(to-1))
	return apiclient.ExportQuery{ReadingsQuery: apiclient.ReadingsQuery{Where: where, From: e.group.start}, Attributes: []string{}}
}

// compare reads an export in CSV. A reading that was sent but not acknowledged may be absent.
func (e *expectation) compare(export io.Reader) (RowCounts, error) {
	counts := RowCounts{Expected: e.acked, Missing: e.acked}
	in := csv.NewReader(export)
	in.ReuseRecord = true
	header, err := in.Read()
	if err != nil {
		return counts, fmt.Errorf("read header: %w", err)
	}
	var columns [4]int
	for i, name := range [...]string{"device_id", "time", "sensor", "value"} {
		if columns[i] = slices.Index(header, name); columns[i] < 0 {
			return counts, fmt.Errorf("%w: the export has no column %s", errPermanent, name)
		}
	}
	seen := make([]bool, e.sent)
	for {
		row, err := in.Read()
		if err == io.EOF {
			return counts, nil
		}
		if err != nil {
			return counts, err
		}
		switch number, acked := e.identify(row[columns[0]], row[columns[1]], row[columns[2]], row[columns[3]]); {
		case number < 0:
			counts.Foreign++
		case seen[number]:
			counts.Twice++
		default:
			seen[number] = true
			if acked {
				counts.Missing--
			}
		}
	}
}

// identify returns the number of a reading, or -1 if it was never sent.
func (e *expectation) identify(id, timestamp, name, text string) (number int64, acknowledged bool) {
	g := e.group
	device, idErr := strconv.Atoi(strings.TrimPrefix(id, g.format.prefix))
	at, timeErr := time.Parse(time.RFC3339Nano, timestamp)
	value, valueErr := strconv.ParseFloat(text, 64)
	sensor := slices.Index(g.format.sensors, name)
	from, to := e.devices()
	if cmp.Or(idErr, timeErr, valueErr) != nil || sensor < 0 || device < from || device >= to {
		return -1, false
	}
	index := (device - from) / g.spec.PerGateway
	c := g.timingOf(e.first + index)
	sent, acked := g.publishes(e.first + index)
	round := int64((at.Sub(g.start) - c.at(c.publishOf(device, 0)) + c.interval/2) / c.interval)
	publish := c.publishOf(device, round)
	if round < 0 || publish >= sent || c.message(g.start.UnixMicro(), device, round).time != at.UnixMicro() {
		return -1, false
	}
	if m := measureSensor(g.seed, device, round, sensor); m.value(sensor%len(sensors)) != value {
		return -1, false
	}
	earlier := round*int64(c.devices) + int64(device-c.first)
	return e.offsets[index] + earlier*int64(g.spec.Sensors) + int64(sensor), publish < acked
}
