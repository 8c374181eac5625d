package stock

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Check follows Finish. It waits until an export and the SQL reader have each reading exactly once, and the subscriber has each
// at least once, in order unless it was bridged. It then stops Mosquitto and the devices, and removes the subscriber's session.
// The summary is also valid with an error.
func (c *Clients) Check(ctx context.Context) (summary string, err error) {
	sent, err := readRecord(c.path(sentFile))
	if err != nil {
		return "", err
	}
	sleeperUp, sleeperDown := c.sleeperLink.losses()
	bridgeUp, bridgeDown := c.bridgeLink.losses()
	subscriberUp, subscriberDown := c.subscriberLink.losses()
	summary = fmt.Sprintf("%d readings; connections cut at a publish/acknowledgement: devices %d/%d, bridge %d/%d, subscriber %d/%d",
		sent.count(), sleeperUp, sleeperDown, bridgeUp, bridgeDown, subscriberDown, subscriberUp)
	if err := c.await(ctx, func() error { return c.compare(ctx, sent) }); err != nil {
		return summary, err
	}
	c.mosquitto.kill() // first, because it can hang when a device leaves
	c.devices.kill()
	return summary, c.stop(ctx, c.subscriber)
}

func (c *Clients) compare(ctx context.Context, sent record) error {
	var errs []error
	check := func(name string, read func(context.Context) (record, error), rule func(sent, got record) error) {
		got, err := read(ctx)
		if err == nil {
			err = rule(c.sortBridged(sent), c.sortBridged(got))
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
	}
	check("subscriber", func(context.Context) (record, error) { return readRecord(c.path(receivedFile)) }, atLeastOnce)
	if c.sql != nil {
		check("SQL", c.sql.read, exactlyOnce)
	}
	check("export", c.export, exactlyOnce)
	return errors.Join(errs...)
}

// sortBridged discards the order of bridged series. After a reconnect, Mosquitto 2.0.11 sends new messages ahead of queued ones.
func (c *Clients) sortBridged(r record) record {
	for series, values := range r {
		if device, _, _ := strings.Cut(series, "/"); slices.Contains(c.bridged, device) {
			slices.Sort(values)
		}
	}
	return r
}

func (c *Clients) export(ctx context.Context) (record, error) {
	text, err := c.cfg.sluice(ctx, slices.Concat([]string{"export", "--attributes="}, c.sleepers, c.bridged)...)
	if err != nil {
		return nil, err
	}
	lines, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil {
		return nil, err
	}
	rows := map[instant][]float64{}
	for _, line := range lines[min(1, len(lines)):] { // device_id, time, sensor, value
		at, timeErr := time.Parse(time.RFC3339, line[1])
		value, valueErr := strconv.ParseFloat(line[3], 64)
		if err := errors.Join(timeErr, valueErr); err != nil {
			return nil, err
		}
		key := instant{line[0] + "/" + line[2], at.UnixMicro()}
		rows[key] = append(rows[key], value)
	}
	return inOrder(rows), c.write("export.csv", text)
}
