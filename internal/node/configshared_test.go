package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/health"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestDifferentSettingsAreNamed(t *testing.T) {
	cfg := defaultConfig()
	same := cfg.shared()
	cfg.Store.Retention = 720 * time.Hour
	cfg.Alerts.Webhook.URL, cfg.Alerts.Webhook.Secret = "https://hooks.example/T0/sesame", "sesame"
	differences := func(settings ...map[string]string) []string {
		known := health.Cluster{State: &meta.State{}}
		for i, s := range settings {
			known.Nodes = append(known.Nodes, health.Node{ID: telemetry.NodeID(fmt.Sprintf("n%d", i)), Settings: s})
		}
		return health.Examine(&known).Alarms
	}
	got := differences(same, cfg.shared(), same, nil) // n3 has an earlier version
	if want := `store.retention should be the same on all nodes, but is "0s" on n0, n2 and "720h0m0s" on n1`; !slices.Contains(got, want) || len(got) != 2 {
		t.Errorf("got %q, want %q and one of the webhook", got, want)
	}
	if strings.Contains(strings.Join(got, ""), "sesame") {
		t.Errorf("a secret is shown: %q", got)
	}
	if got := differences(same, nil); len(got) > 0 {
		t.Errorf("without a difference: %q", got)
	}
}

func TestSecretsAreHidden(t *testing.T) {
	cfg := defaultConfig()
	cfg.Store.Database, cfg.Archive.Endpoint = "postgres://u:ses@me/x@h/d", "https://key:sesame@s3.example"
	cfg.Alerts.Webhook.URL, cfg.Alerts.Webhook.Secret = "https://hooks.example/T0/sesame", "sesame"
	cfg.HideSecrets()
	for _, s := range []string{cfg.Store.Database, cfg.Archive.Endpoint, cfg.Alerts.Webhook.URL, cfg.Alerts.Webhook.Secret} {
		if s == "" || strings.Contains(s, "ses") || strings.Contains(s, "me/x") {
			t.Errorf("%q is shown", s)
		}
	}
	for _, url := range []string{"postgres://u:open, ses@me/d", "postgres://u:open,sesame,x@h/d"} {
		_, err := LoadConfig(temp(t, "n.yaml", "store: {database: "+url+"}\n"), nil, nil)
		if err == nil || strings.Contains(err.Error(), "ses") || !strings.Contains(err.Error(), "quotes") {
			t.Errorf("a password with a comma: %v", err)
		}
	}
	for _, set := range []string{"postgres://u:sesame@h/d", "postgres://u:sesame@h/d?sslmode=require"} {
		if _, err := LoadConfig(temp(t, "n.yaml", minimalConfig), nil, []string{set}); err == nil || strings.Contains(err.Error(), "sesame") {
			t.Errorf("--set without a key: %v", err)
		}
	}
}
