package model

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Anomalies are posted as findings, which are stored like those of the detectors but do not depend on statistics. The
// API reads closed ones from the store, and open ones only from the shards, so the two are separate kinds.
const (
	anomalyKind   = "anomaly"
	anomalySource = "model"

	ackKind   = "acknowledged alert"
	ackSource = "model-ack"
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
	at := v1.Time(time.Now().UnixMicro())
	finding := v1.Finding{Source: anomalySource, DeviceID: device, Opened: &at, Closed: &at, Severity: new(60.0)}
	kind := anomalyKind
	if w.rng.IntN(3) == 0 {
		kind, finding.Source, finding.Closed = ackKind, ackSource, nil
	}
	return w.set(ctx, anomalyKey(kind, device, int64(at)), present, func(ctx context.Context, cl *client.Client) error {
		res, err := cl.PostFindings(ctx, finding)
		if err == nil && res[0].Reason != "" {
			err = fmt.Errorf("finding is %s: %s", res[0].Outcome, res[0].Reason)
		}
		if err == nil && kind == ackKind {
			_, err = cl.AcknowledgeAlerts(ctx, client.AlertQuery{}, v1.AcknowledgeRequest{IDs: []string{res[0].ID}})
		}
		return err
	})
}

func (r *run) readAnomalies(ctx context.Context, cl *client.Client, into observed) error {
	return each(cl.Alerts(ctx, client.AlertQuery{}), func(a v1.Alert) {
		if a.Source == anomalySource || a.Source == siteAlertSource {
			into.add(anomalyKey(anomalyKind, a.DeviceID, int64(a.Opened)), present)
		}
	})
}

func (r *run) readAcknowledged(ctx context.Context, cl *client.Client, into observed) error {
	return each(cl.Alerts(ctx, client.AlertQuery{Kind: "external", Open: new(true), Acknowledged: new(true)}), func(a v1.Alert) {
		into.add(anomalyKey(ackKind, a.DeviceID, int64(a.Opened)), present)
	})
}

func selectAnomalies(ctx context.Context, conn *pgx.Conn, into observed) error {
	var (
		device string
		opened time.Time
	)
	rows, _ := conn.Query(ctx, "select device_id, opened from anomalies where found_by in ($1, $2)", anomalySource, siteAlertSource) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&device, &opened}, func() error {
		into.add(anomalyKey(anomalyKind, device, opened.UnixMicro()), present)
		return nil
	})
	return err
}
