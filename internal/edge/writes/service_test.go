package writes

import (
	"context"
	"log/slog"
	"math/big"
	"os"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
)

// site plays the cluster, the queue and the machine.
type site struct {
	edge.Intake
	service *Service
	verdict string
	reports string
	writes  int
	during  func()
}

type siteLink struct {
	edge.Link
	site *site
}

func (l siteLink) Publish(_ context.Context, m *edge.Packet) error {
	l.site.service.Receive(&edge.Packet{Topic: strings.TrimSuffix(m.Topic, "json") + l.site.verdict + "/json"}, nil)
	return nil
}

func (*site) Now() int64    { return 1 }
func (*site) Add(string)    {}
func (*site) Remove(string) {}

func (s *site) Forward(_ context.Context, m *edge.Packet) error {
	s.reports += string(m.Payload)
	return nil
}

func newSite(t *testing.T, dir string) *site {
	s := &site{verdict: "accepted", during: func() {}}
	s.service = Start(t.Context(), slog.New(slog.DiscardHandler), dir, s, s)
	s.service.Wait()
	s.service.setLink(siteLink{site: s})
	s.service.Configure([]fieldbus.Writable{{Device: "d", Sensor: "s", Limits: fieldbus.Limits{Min: "0", Max: "1.1"}, Write: func(context.Context, *big.Rat) (fieldbus.Written, error) {
		s.writes++
		s.during()
		return fieldbus.Written{Previous: "0", Current: "1"}, nil
	}}})
	return s
}

func (s *site) send(payload string, expiry uint32) {
	s.service.Receive(&edge.Packet{Topic: topicPrefix + "d/executions/c/request/json", Payload: []byte(payload), ExpirySeconds: expiry}, func() {})
	s.service.Wait()
}

const valid = `{"sensor":"s","value":1.1}`

func TestOnlyPermittedCommandsWrite(t *testing.T) {
	for _, c := range []struct {
		payload, verdict string
		expiry           uint32
		want             string
	}{
		{valid, "accepted", 600, "SUCCEEDED"},
		{`{"sensor":"s","value":true}`, "accepted", 600, "SUCCEEDED"},
		{`{"sensor":"s","value":1.11}`, "accepted", 600, "OUT_OF_RANGE"},
		{`{"sensor":"t","value":1}`, "accepted", 600, "NOT_WRITABLE"},
		{`{"sensor":"s","value":null}`, "accepted", 600, "INVALID_REQUEST"},
		{`{"sensor":"s","value":1,"dry_run":true}`, "accepted", 600, "INVALID_REQUEST"},
		{valid, "accepted", 0, "TIMED_OUT"},
		{valid, "rejected", 600, ""},
	} {
		s := newSite(t, t.TempDir())
		s.verdict = c.verdict
		s.send(c.payload, c.expiry)
		if !strings.Contains(s.reports, c.want) || c.want == "" && s.reports != "" || (s.writes == 1) != (c.want == "SUCCEEDED") {
			t.Errorf("%+v: %d writes, reports %s", c, s.writes, s.reports)
		}
	}
}

func TestRedeliveryAfterARestartDoesNotWrite(t *testing.T) {
	finished, crashed := t.TempDir(), t.TempDir()
	s := newSite(t, finished)
	s.during = func() { _ = os.CopyFS(crashed, os.DirFS(finished)) }
	s.send(valid, 600)
	for dir, want := range map[string]string{finished: "SUCCEEDED", crashed: "OUTCOME_UNKNOWN"} {
		s := newSite(t, dir)
		if s.send(valid, 600); s.writes != 0 || !strings.Contains(s.reports, want) {
			t.Errorf("%d writes and the reports %s, want %s", s.writes, s.reports, want)
		}
	}
}

func TestNoWriteWithoutARecord(t *testing.T) {
	s := newSite(t, t.TempDir()+"/missing")
	if s.send(valid, 600); s.writes != 0 || !strings.Contains(s.reports, "NOT_WRITTEN") {
		t.Errorf("%d writes and the reports %s", s.writes, s.reports)
	}
}
