package model

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

// Anomalies are posted as findings, which are stored like those of the detectors but do not depend on statistics. The
// API lists the anomalies in the state of the shards and never reads the table, so the two are separate kinds.
const (
	anomalyRowKind = "anomaly row"
	anomalyKind    = "anomaly"
	anomalySource  = "model"
)

func anomalyKey(kind, device string, opened int64) key {
	return key{kind, device, strconv.FormatInt(opened, 10)}
}

func (w *writer) writeAnomaly(ctx context.Context) error {
	device := w.device()
	// A finding needs a known device.
	if err := w.publish(ctx, w.publisher, []message{w.newMessage(readingKind, device, "cause")}, true); err != nil {
		return err
	}
	at := api.Time(time.Now().UnixMicro())
	finding := api.Finding{Source: anomalySource, DeviceID: device, Opened: &at, Closed: &at, Severity: new(60.0)}
	keys := []key{anomalyKey(anomalyKind, device, int64(at)), anomalyKey(anomalyRowKind, device, int64(at))} // a migration adds the row
	return w.setAll(ctx, keys, present, func(ctx context.Context, cl *client.Client) error {
		res, err := cl.PostFindings(ctx, finding)
		if err == nil && res[0].Reason != "" {
			err = fmt.Errorf("finding is %s: %s", res[0].Outcome, res[0].Reason)
		}
		return err
	})
}

func (r *run) readAnomalies(ctx context.Context, cl *client.Client, into observed) error {
	return each(cl.Anomalies(ctx, client.ListQuery{Source: anomalySource}), func(a api.Anomaly) {
		into.add(anomalyKey(anomalyKind, a.DeviceID, int64(a.Opened)), present)
	})
}

func selectAnomalies(ctx context.Context, conn *pgx.Conn, into observed) error {
	var (
		device string
		opened time.Time
	)
	rows, _ := conn.Query(ctx, "select device_id, opened from anomalies where found_by = $1", anomalySource) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&device, &opened}, func() error {
		into.add(anomalyKey(anomalyRowKind, device, opened.UnixMicro()), present)
		return nil
	})
	return err
}
