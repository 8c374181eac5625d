package rehearsal

import (
	"cmp"
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/e2e/stock"
)

// census compares readings, in any order, with those of a routine. It needs one byte per message.
type census struct {
	routine *reference.Routine

	mu                    sync.Mutex
	seen                  [][]byte // a bit per sensor, by device and round
	right, repeats, wrong int
	example               string // of a wrong reading
}

func newCensus(r *reference.Routine) *census {
	return &census{routine: r, seen: make([][]byte, r.Devices)}
}

// locate finds a reading in the routine. The sensor is -1 if it was never sent.
func (c *census) locate(id, timestamp, name, value string) (device, round, sensor int) {
	_, digits, _ := strings.Cut(id, "-")
	device, idErr := strconv.Atoi(digits)
	at, timeErr := time.Parse(time.RFC3339, timestamp)
	number, valueErr := strconv.ParseFloat(value, 64)
	round, sent := c.routine.Round(device, at)
	if cmp.Or(idErr, timeErr, valueErr) != nil || !sent || device < 0 || device >= len(c.seen) || id != c.routine.ID(device) {
		return 0, 0, -1
	}
	readings := c.routine.Readings(device, round)
	return device, round, slices.IndexFunc(readings[:], func(r reference.Reading) bool { return r.Sensor == name && r.Value == number })
}

func (c *census) add(id, timestamp, name, value string) {
	if strings.HasPrefix(id, "metered-") || strings.HasPrefix(id, stock.Prefix) { // checkTotals and checkStock cover them
		return
	}
	device, round, sensor := c.locate(id, timestamp, name, value)
	c.mu.Lock()
	defer c.mu.Unlock()
	if sensor < 0 {
		c.wrong++
		c.example = fmt.Sprintf("unexpected: %s %s %s=%s", id, timestamp, name, value)
	} else if bits := c.bits(device, round); *bits&(1<<sensor) != 0 {
		c.repeats++
	} else {
		*bits |= 1 << sensor
		c.right++
	}
}

func (c *census) bits(device, round int) *byte {
	n := round + reference.HistoryRounds
	for len(c.seen[device]) <= n {
		c.seen[device] = append(c.seen[device], 0)
	}
	return &c.seen[device][n]
}

func (c *census) addRecord(record []byte) {
	fields := gjson.GetMany(string(record), "device_id", "time", "sensor", "value")
	c.add(fields[0].Str, fields[1].Str, fields[2].Str, fields[3].Raw)
}

// addExport reads all readings before a time, or all if that is zero.
func (c *census) addExport(ctx context.Context, api *client.Client, before time.Time) error {
	body, err := api.Export(ctx, client.ExportQuery{ReadingsQuery: client.ReadingsQuery{To: before}, Attributes: []string{}})
	if err != nil {
		return err
	}
	defer body.Close()
	rows := csv.NewReader(body)
	rows.ReuseRecord = true
	for header := true; ; header = false {
		switch row, err := rows.Read(); {
		case err == io.EOF:
			return nil
		case err != nil:
			return fmt.Errorf("read the export: %w", err)
		case !header:
			c.add(row[0], row[1], row[2], row[3])
		}
	}
}

// complete fails unless the census has the readings before a time, and no others.
func (c *census) complete(before time.Time, mayRepeat bool) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	want, example := 0, c.example
	for device := range c.seen {
		for round := range c.routine.Rounds(device, before) {
			want += reference.RoutineSensors
			if example == "" && *c.bits(device, round) != 1<<reference.RoutineSensors-1 {
				example = fmt.Sprintf("missing: %s in round %d", c.routine.ID(device), round)
			}
		}
	}
	detail := fmt.Sprintf("%d of %d readings, %d repeated, %d unexpected", c.right, want, c.repeats, c.wrong)
	if example != "" || c.right != want || c.repeats > 0 && !mayRepeat {
		return "", fmt.Errorf("%s; %s", detail, example)
	}
	return detail, nil
}
