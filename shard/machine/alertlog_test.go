package machine

import (
	"encoding/json"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestAlertsAndAcknowledgementsFollowTheirDevice(t *testing.T) {
	s := newImportSite(t)
	due := func(receiver string, want int) []alertlog.Item {
		t.Helper()
		request, _ := json.Marshal(alertlog.Query{Receiver: receiver})
		response, err := s.of(s.id).Query(alertlog.Kind, request)
		if err != nil {
			t.Fatal(err)
		}
		result, err := alertlog.ReadResult(response)
		if err != nil || len(result.Items) != want {
			t.Fatalf("due for %s: %+v, %v; want %d", receiver, result, err, want)
		}
		return result.Items
	}
	s.send(telemetry.BackfillQuiet, 1, 500)
	s.all(alertlog.SetReceivers([]string{"mail", "slack"}))
	due("mail", 0) // imported history
	s.send(telemetry.Live, 2, 500)
	sent := due("mail", 1)
	s.all(alertlog.Record("mail", 1, sent))
	acknowledged := s.at + second
	s.of(s.id).now = acknowledged
	s.all(anomalies.Acknowledge(sent[0].ID, "first"))
	s.all(anomalies.Acknowledge(sent[0].ID, "second"))

	s.handOver()
	if got := s.of(s.id).listed(anomalies.Filter{ID: sent[0].ID, Limit: 1}); len(got) != 1 || got[0].AckedBy != "first" || got[0].Acked != acknowledged {
		t.Fatalf("after a resize and a restart: %+v", got)
	}
	due("slack", 0)
	s.of(s.id).must(anomalies.Acknowledge(sent[0].ID, ""))
	due("slack", 1)
	due("mail", 0)
	s.send(telemetry.Live, 30, 50)
	if got := due("mail", 1); got[0].Ended == 0 || !got[0].Notified {
		t.Errorf("after the anomaly closed: %+v", got)
	}
	s.of(s.id).restart()
}

func TestHigherGradeEndsAnAcknowledgement(t *testing.T) {
	s := newImportSite(t)
	s.send(telemetry.Live, 1, 50)
	list := []telemetry.Anomaly{{ID: telemetry.FindingID("model.m", s.id, "", s.at), Device: s.id, Opened: s.at, Severity: 55}}
	s.all(anomalies.Post(list))
	s.all(anomalies.Acknowledge(list[0].ID, "operator"))
	for _, step := range []struct {
		severity float64
		user     string
	}{{60, "operator"}, {90, ""}} {
		list[0].Severity = step.severity
		s.all(anomalies.Post(list))
		if got := s.of(s.id).listed(anomalies.Filter{ID: list[0].ID, Limit: 1}); got[0].AckedBy != step.user {
			t.Errorf("at severity %v, the alert is acknowledged by %q, want %q", step.severity, got[0].AckedBy, step.user)
		}
	}
}
