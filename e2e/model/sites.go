package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/testing/sitesim"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// An edge site relays readings of all devices. Its report and one of its settings are the items of siteKind.
const (
	siteKind        = "site"
	siteID          = "plant"
	siteAlertSource = "model.site"
	// backlogMessages is twice the largest deduplication window of a device.
	backlogMessages = 2 * telemetry.MessagesMax
)

var (
	siteReportKey  = key{kind: siteKind, name: "report"}
	siteSettingKey = key{kind: siteKind, name: "devices"}
)

// enrollSite precedes the first checkpoint, so the certificate of the site must always work.
func (r *run) enrollSite(ctx context.Context) error {
	return r.set(ctx, siteSettingKey, "d*", func(ctx context.Context, cl *client.Client) error {
		e, err := cl.CreateSite(ctx, v1.SiteRequest{ID: siteID, SiteSettings: v1.SiteSettings{Devices: []string{"d*"}}})
		if errors.Is(err, v1.ErrConflict) { // the response with the certificate was lost
			e, err = cl.NewSiteCode(ctx, siteID, v1.SiteCodeRequest{})
		}
		if err == nil {
			r.gateway, err = sitesim.Enroll(ctx, e, r.cluster.EdgeCA())
		}
		return err
	})
}

// relay sends a new report, messages and alerts through the site until they are acknowledged. With record set, the model expects
// their readings.
func (r *run) relay(ctx context.Context, messages []message, record bool, alerts ...telemetry.Anomaly) error {
	r.uplink.Lock()
	defer r.uplink.Unlock()
	parsed, err := parseMessages(messages)
	if err != nil {
		return err
	}
	var keys []key
	if record {
		keys = slices.Concat(messages...)
	}
	for _, a := range alerts {
		keys = append(keys, anomalyKey(anomalyKind, a.Device, a.Opened))
	}
	for _, k := range keys {
		r.model.begin(k, present)
	}
	version := fmt.Sprint(r.unique())
	r.model.begin(siteReportKey, version)
	err = r.retry(ctx, func(ctx context.Context) error {
		c, err := r.gateway.Dial(ctx, r.anyNode().Shared)
		if err != nil {
			return err
		}
		defer c.Close()
		err = cmp.Or(c.Report(edgeproto.Status{Version: version}), c.Send(parsed...))
		for _, a := range alerts {
			err = cmp.Or(err, c.Publish(edgeproto.TopicAlert, edgeproto.Alert{Anomaly: a}))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("relay through the site: %w", err)
	}
	r.model.acknowledge(siteReportKey, version)
	for _, k := range keys {
		r.model.acknowledge(k, present)
	}
	return nil
}

func parseMessages(messages []message) (parsed []telemetry.Message, err error) {
	scanner := telemetry.NewScanner()
	for _, m := range messages {
		if parsed, err = scanner.Parse(m[0].device, m.payload(), 0, parsed); err != nil {
			return nil, err
		}
		last := &parsed[len(parsed)-1]
		last.Readings = append(last.Readings, last.Marked...)
	}
	return parsed, nil
}

func (w *writer) writeThroughSite(ctx context.Context) error {
	now := time.Now().UnixMicro()
	a := telemetry.Anomaly{ID: siteAlertSource + ":", Device: w.device(), Opened: now, Closed: now, Cause: "model: site", Severity: 60}
	a.ID = anomalies.EdgeID(&a)
	if err := w.relay(ctx, []message{w.newMessage(readingKind, a.Device, "relayed")}, true, a); err != nil || w.rng.IntN(4) > 0 {
		return err
	}
	patterns := fmt.Sprint("d*,spare-", w.unique())
	return w.set(ctx, siteSettingKey, patterns, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.UpdateSite(ctx, siteID, v1.SiteSettings{Devices: []string{patterns}})
		return err
	})
}

// drainBacklog relays twenty minutes of a device, so that both the late and the live lane get rows. It sends them twice in
// a row, like two gateways with copies of one disk.
func (r *run) drainBacklog(ctx context.Context, i int) error {
	now, messages := time.Now(), make([]message, backlogMessages)
	for n := range messages {
		at := now.Add(-20 * time.Minute * time.Duration(backlogMessages-n) / backlogMessages)
		messages[n] = message{readingKey(readingKind, devices[i], at.UnixMicro(), "backlog", float64(n%100))}
	}
	return r.relay(ctx, slices.Concat(messages, messages), true)
}

// resendThroughSite is resend for a gateway that starts from an old copy of its disk.
func (r *run) resendThroughSite(ctx context.Context, _ int) error {
	kept, gone := r.model.resendable(readingKind)
	foreign := func(k key) bool { return !slices.Contains(devices, k.device) }
	if err := r.relay(ctx, messagesOf(slices.DeleteFunc(gone, foreign)), false); err != nil {
		return err
	}
	return r.relay(ctx, messagesOf(slices.DeleteFunc(kept, foreign)), true)
}

func (r *run) readSite(ctx context.Context, cl *client.Client, into observed) error {
	site, err := cl.Site(ctx, siteID)
	if err != nil || site.State == v1.SiteUnknown {
		return cmp.Or(err, fmt.Errorf("the state of the site is unknown: %q", site.Problems))
	}
	into.add(siteSettingKey, strings.Join(site.Devices, ","))
	into.add(siteReportKey, site.Version)
	return nil
}
