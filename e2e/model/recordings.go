package model

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"
)

// Recording is the history of one device.
type Recording struct {
	Device   string
	messages []message
}

// ReadRecording reads a CSV file with a header. The first column is the time, in Unix seconds or as "2006-01-02 15:04:05" in
// UTC. The others are sensors; empty cells are skipped.
func ReadRecording(device string, file io.Reader) (Recording, error) {
	rec := Recording{Device: device}
	rows, err := csv.NewReader(file).ReadAll()
	if err != nil {
		return rec, fmt.Errorf("read recording %s: %w", device, err)
	}
	for i := 1; i < len(rows); i++ {
		m, err := parseRow(device, rows[0], rows[i])
		if err != nil {
			return rec, fmt.Errorf("read recording %s, line %d: %w", device, i+1, err)
		}
		if len(m) > 0 {
			rec.messages = append(rec.messages, m)
		}
	}
	return rec, nil
}

func parseRow(device string, header, row []string) (m message, err error) {
	var at time.Time
	if seconds, err := strconv.ParseInt(row[0], 10, 64); err == nil {
		at = time.Unix(seconds, 0)
	} else if at, err = time.Parse(time.DateTime, row[0]); err != nil {
		return nil, err
	}
	for i := 1; i < len(row); i++ {
		if row[i] == "" {
			continue
		}
		value, err := strconv.ParseFloat(row[i], 64)
		if err != nil {
			return nil, err
		}
		m = append(m, readingKey(readingKind, device, at.UnixMicro(), header[i], value))
	}
	return m, nil
}

// recordingParts is the number of writes that publish the recordings.
const recordingParts = 200

// feed waits for so many writes of the load, or until the recordings are published.
func (r *run) feed(ctx context.Context, writes int) error {
	for ; writes > 0 && r.replayed.Load() < recordingParts; writes-- {
		if err := r.work(ctx); err != nil {
			return err
		}
	}
	return nil
}

// nextRecorded returns the first part of the recordings that is not completely acknowledged.
func (r *run) nextRecorded() (messages []message) {
	part := int(r.replayed.Load())
	if part >= recordingParts {
		return nil
	}
	for _, rec := range r.cfg.Recordings {
		n := len(rec.messages)
		messages = append(messages, rec.messages[n*part/recordingParts:n*(part+1)/recordingParts]...)
	}
	return messages
}

// allDevices are the generated and the recorded ones.
func (r *run) allDevices() []string {
	ids := slices.Clone(devices)
	for _, rec := range r.cfg.Recordings {
		ids = append(ids, rec.Device)
	}
	return ids
}
