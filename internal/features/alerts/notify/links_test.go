package notify

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
)

func TestEveryFormatLinksToItsAlert(t *testing.T) {
	now := time.Date(2026, 1, 23, 15, 0, 0, 0, time.UTC)
	items := []alertlog.Item{testItem(now)}
	items[0].Device = "freezer"
	items[0].ID = "7"
	for configured, want := range map[string]string{"": "http://node:8080/alerts/7", "https://example.com/": "https://example.com/alerts/7"} {
		r := &receiver{nodeURL: "http://node:8080"}
		r.ConsoleURL = configured
		r.TimeZone = "Europe/Oslo"
		if err := r.parsePresentation(); err != nil {
			t.Fatal(err)
		}
		m := r.message(&notification{items: items})
		if m.Alerts[0].URL != want || r.alertmanagerBody(items, now)[0].GeneratorURL != want || !strings.Contains(fmt.Sprint(slackBody(m)), "<"+want+"|") {
			t.Errorf("a format lacks %s: %+v", want, m)
		}
		if !strings.Contains(m.Text, want+"\n") || !strings.Contains(m.Text, "16:00:00+01:00") {
			t.Errorf("the text lacks the link or the local time: %s", m.Text)
		}
	}
}
