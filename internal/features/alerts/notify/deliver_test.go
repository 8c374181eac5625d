package notify

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

const webhookType, slackType = `"type":"webhook"`, `"type":"slack"`

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from %s", part, text)
		}
	}
}

func TestARefusedAlertDelaysNoOther(t *testing.T) {
	t.Parallel()
	const failingTemplate = `,"template":"{{range .Alerts}}{{if eq .Rule \"odd\"}}{{index .Groups 9}}{{end}}{{end}}{{json .}}"`
	for name, test := range map[string]struct {
		fields          string
		status, refused int
		within          time.Duration
	}{
		"404 alone":        {`,"max_alerts":1`, 404, 1, 7 * time.Second},
		"404 for many":     {`,"max_alerts":1`, 404, 100, 9 * time.Second},
		"400 in a batch":   {"", 400, 3, 3 * time.Second},
		"500 in a batch":   {"", 500, 3, 3 * time.Second},
		"503 alone":        {`,"max_alerts":1`, 503, 10, 7 * time.Second},
		"429 in a batch":   {"", 429, 1, 3 * time.Second},
		"template":         {failingTemplate, 200, 3, 3 * time.Second},
		"timeout alone":    {`,"max_alerts":1`, 0, 1, 9 * time.Second},
		"timeout in batch": {"", 0, 1, 2*sendTimeout + 8*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *testCluster, s *Service) {
				write(c, &c.respond, func(p *posted) int {
					if p.has("unknown") {
						return test.status
					}
					return 200
				})
				c.raise("unknown", test.refused, "odd", "Oslo", 90)
				c.raise("early", 250, "warm", "Oslo", 50)
				c.expect(250, test.within)
				c.expect(0, 3*time.Minute)
				c.raise("late", 20, "warm", "Oslo", 50)
				c.expect(20, 4*time.Second)
				if got := s.Alarms(); len(got) != 1 || got[0].Code != alarm.NotificationsRefused || !strings.Contains(got[0].Text, "(unknown-0)") {
					c.Errorf("the alarms are %+v", got)
				}
				if write(c, &c.respond, always(200)); test.status != 200 {
					c.expect(test.refused, 2*time.Minute)
					if got := s.Alarms(); len(got) > 0 {
						c.Errorf("alarms remain: %+v", got)
					}
				}
			}, webhookType+test.fields)
		})
	}
}

func TestANewAlertDoesNotWaitForTheBackoffOfTheOnlyOther(t *testing.T) {
	inCluster(t, func(c *testCluster, _ *Service) {
		write(c, &c.respond, func(p *posted) int { return map[bool]int{true: 500, false: 200}[p.has("unknown")] })
		c.raise("unknown", 1, "warm", "Oslo", 90)
		c.expect(0, 130*time.Second)
		c.raise("freezer", 5, "warm", "Oslo", 50)
		c.expect(5, 2*time.Second)
	}, webhookType)
}

func TestRetryAfterPausesTheReceiverButOneAlertCannotBlockIt(t *testing.T) {
	inCluster(t, func(c *testCluster, _ *Service) {
		write(c, &c.header, http.Header{"Retry-After": {"10"}})
		write(c, &c.respond, func(p *posted) int { return map[bool]int{true: 503, false: 200}[p.has("unknown")] })
		c.raise("unknown", 1, "warm", "Oslo", 90)
		c.raise("freezer", 50, "warm", "Oslo", 50)
		if c.expect(0, 25*time.Second); read(c, &c.requests) != 3 {
			c.Errorf("%d requests, want 3", read(c, &c.requests))
		}
		c.expect(50, time.Minute)
	}, webhookType)
}

func TestOneFailureDoesNotPutACriticalAlertBehindAStorm(t *testing.T) {
	inCluster(t, func(c *testCluster, _ *Service) {
		write(c, &c.respond, func(*posted) int { return map[bool]int{true: 502, false: 200}[c.requests == 1] })
		c.raise("hall", 1, "fire", "Oslo", 100)
		c.raise("meter", 1000, "mains", "Oslo", 30)
		if !slices.ContainsFunc(c.after(4*time.Second), func(p *posted) bool { return p.has("hall") }) {
			c.Error("the critical alert is still waiting")
		}
	}, webhookType+`,"max_alerts":1`)
}

func TestAnOutageCostsFewRequestsAndEndsWithTheCriticalAlert(t *testing.T) {
	t.Parallel()
	for status, requestsMax := range map[int]int{503: 20, 429: 20, 404: 95, 0: 15} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			inCluster(t, func(c *testCluster, _ *Service) {
				write(c, &c.respond, always(status))
				storm := c.raise("meter", 1500, "mains", "Oslo", 30)
				c.expect(0, 50*time.Second)
				c.resolve(storm)
				c.raise("hall", 1, "fire", "Oslo", 100)
				c.expect(0, 10*time.Second)
				if n := read(c, &c.requests); n > requestsMax {
					c.Errorf("%d requests in a minute, want at most %d", n, requestsMax)
				}
				write(c, &c.respond, always(200))
				got := c.expect(1501, 2*time.Minute)
				if status != 0 && (got[0].Alerts[0].DeviceID != "hall-0" || got[0].Totals.Resolved != 1500 || len(got) != 16) {
					c.Errorf("the first of %d requests is %q with %+v", len(got), got[0].Title, got[0].Totals)
				}
			}, webhookType)
		})
	}
}

func TestAStormIsOneMessageThatNamesSmallProblems(t *testing.T) {
	inCluster(t, func(c *testCluster, _ *Service) {
		for _, site := range []string{"Oslo", "Bergen", "Bodø", "Alta"} {
			c.raise(site, 5000, "heat", site, 60)
			time.Sleep(3 * time.Second)
		}
		c.raise("cold-room", 2, "thaw", "Oslo", 30)
		c.raise("lonely", 1, "heat", "Molde", 60)
		got := c.after(3 * time.Minute)
		if len(got) != 1 {
			c.Fatalf("%d messages", len(got))
		}
		wantText(c.T, got[0].body, "[FIRING:20003] Oslo-4999", "heat, t: 20001 firing", "thaw, t: 2 firing", "Oslo: 5002 firing",
			"cold-room-0: thaw", "cold-room-1: thaw", "lonely-0: heat", "site Molde")
	}, slackType)
}

func TestGroupsWaitSeparately(t *testing.T) {
	inCluster(t, func(c *testCluster, _ *Service) {
		c.raise("a", 10, "warm", "Oslo", 50)
		c.expect(0, 20*time.Second)
		c.raise("b", 10, "door", "Oslo", 50)
		c.raise("c", 7, "warm", "Bergen", 50)
		c.raise("d", 7, "warm", "Unrouted", 50)
		if got := c.expect(20, 13*time.Second); len(got) != 1 || got[0].Group["site"] != "Oslo" || len(got[0].Totals.Problems) != 2 {
			c.Errorf("%d requests, the first is %s", len(got), got[0].body)
		}
		wantText(c.T, c.expect(7, time.Minute)[0].body, "[site Bergen]", `"kind":"rule"`, `"attributes":{"site":"Bergen"}`)
	}, webhookType+`,"group_by":["site"],"group_wait":"30s","match":{"kinds":["rule"],"attributes":{"site":["Oslo","B*"]}}`)
}

func TestAFlappingDeviceDoesNotFloodPeople(t *testing.T) {
	inCluster(t, func(c *testCluster, _ *Service) {
		for range 60 {
			open := c.raise("loose", 1, "door", "Oslo", 80)
			time.Sleep(10 * time.Second)
			c.resolve(open)
			time.Sleep(10 * time.Second)
		}
		c.raise("freezer", 1, "warm", "Oslo", 30)
		got, resolved := c.after(7*time.Second), 0
		for _, p := range got {
			var n int
			_, rest, _ := strings.Cut(p.Text, "RESOLVED:")
			fmt.Sscanf(rest, "%d", &n)
			resolved += n
		}
		if len(got) > 5 || resolved != 60 {
			c.Errorf("%d messages count %d of 60 alerts", len(got), resolved)
		}
		wantText(c.T, got[len(got)-1].body, "freezer-0: warm, t is 7", "loose-0: door, t was 7")
		c.raise("loose", 1, "door", "Oslo", 80)
		if got := c.after(6 * time.Minute); len(got) != 1 {
			c.Errorf("%d messages for an alert that stays open", len(got))
		}
	}, slackType)
}

func TestAFlappingDeviceDoesNotDelayOthers(t *testing.T) {
	inCluster(t, func(c *testCluster, _ *Service) {
		for range 500 {
			c.resolve(c.raise("loose", 1, "door", "Oslo", 80))
			time.Sleep(time.Microsecond)
		}
		c.raise("freezer", 1, "warm", "Oslo", 30)
		if got := c.expect(501, 3*time.Second); !got[0].has("freezer") {
			c.Error("the first request has only the flapping device")
		}
	}, webhookType)
}

func TestASilenceStopsQueuedAlerts(t *testing.T) {
	inCluster(t, func(c *testCluster, s *Service) {
		write(c, &c.respond, always(503))
		c.raise("a", 4, "warm", "Oslo", 50)
		c.raise("b", 3, "warm", "Bergen", 50)
		c.expect(0, 5*time.Second)
		match := alertapi.AlertMatcher{Attributes: map[string][]string{"site": {"Oslo"}}}
		if _, err := s.CreateSilence(c.Context(), "ops", alertapi.SilenceRequest{Match: match, Duration: "2m"}); err != nil {
			c.Fatal(err)
		}
		write(c, &c.respond, always(200))
		c.expect(3, 119*time.Second)
		c.expect(4, 3*time.Second)
	}, webhookType)
}

func TestAFullQueueKeepsTheMostSevereAndReadsTheRestLater(t *testing.T) {
	inCluster(t, func(c *testCluster, s *Service) {
		write(c, &c.respond, always(429))
		c.raise("meter", 300, "mains", "Oslo", 30)
		hall := c.raise("hall", 1, "fire", "Oslo", 100)[0]
		q := newQueue(shardSource{s, telemetry.ShardOf(hall.Device, 3)})
		fetch := func() {
			if err := q.fetch(c.Context(), alertlog.Query{Receiver: "r0"}, &receiver{}, 20); err != nil || len(q.alerts) != 15 || q.alerts[hall.ID] == nil {
				c.Fatalf("%d alerts, %d omitted, %v", len(q.alerts), q.omitted, err)
			}
		}
		fetch()
		clear(q.alerts)
		fetch()
	}, webhookType)
}

func TestClusterAlarms(t *testing.T) {
	inCluster(t, func(c *testCluster, s *Service) {
		down := []alarm.Alarm{alarm.New(alarm.DatabaseDown, "node/n2", "the database is down")}
		write(c, &c.downShards, map[telemetry.ShardID]bool{0: true, 1: true, 2: true})
		write(c, &c.alarms, down)
		c.expect(0, 10*time.Second) // a brief alarm
		write(c, &c.alarms, nil)
		c.expect(0, time.Minute)

		write(c, &c.alarms, down)
		first := c.expect(1, 25*time.Second)[0]
		if a := first.Alerts[0]; first.path != "/r1" || a.Alarm != down[0] || a.Kind != telemetry.AlertCluster || a.Source != "" {
			c.Errorf("%s got %s", first.path, first.body)
		}
		write(c, &c.alarms, nil)
		c.expect(0, 30*time.Second) // a brief recovery
		write(c, &c.alarms, down)
		write(c, &c.leader, "n1")
		c.expect(0, time.Minute)
		write(c, &c.alarms, nil)
		if a := c.expect(1, 70*time.Second)[0].Alerts[0]; a.ID != first.Alerts[0].ID || a.Status != statusResolved {
			c.Errorf("the next leader sent %+v", a)
		}

		write(c, &c.leader, "")
		write(c, &c.alarms, down)
		first = c.expect(1, 40*time.Second)[0]
		write(c, &c.leader, "n0")
		write(c, &c.alarms, nil)
		if a := c.expect(1, 3*time.Minute)[0].Alerts[0]; a.ID != first.Alerts[0].ID || a.Status != statusResolved {
			c.Errorf("with a quorum, the leader sent %+v", a)
		}
		if texts := read(c, &c.state).Settings[alarmsKind].Texts; len(texts) > 0 {
			c.Errorf("documents remain: %v", texts)
		}

		match := alertapi.AlertMatcher{Causes: []string{string(alarm.DatabaseDown)}}
		s.CreateSilence(c.Context(), "ops", alertapi.SilenceRequest{Match: match, Duration: "2m"})
		write(c, &c.alarms, down)
		c.expect(0, 119*time.Second)
		c.expect(1, 10*time.Second)
	}, webhookType+`,"match":{"kinds":["rule"]}`, webhookType+`,"match":{"kinds":["cluster"]}`)
}

func TestReceiverWithoutFiltersGetsCriticalAlarms(t *testing.T) {
	for name, settings := range map[string]string{"none": webhookType, "severity": webhookType + `,"match":{"severity_min":75}`} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *testCluster, _ *Service) {
				warning := alarm.New(alarm.ClockSkew, "node/n1", "the clock is wrong")
				write(c, &c.alarms, []alarm.Alarm{warning})
				c.expect(0, time.Minute)

				critical := alarm.New(alarm.QuorumLost, "", "no quorum")
				write(c, &c.leader, "")
				write(c, &c.alarms, []alarm.Alarm{warning, critical})
				if got := c.expect(1, time.Minute)[0]; got.path != "/r0" || len(got.Alerts) != 1 || got.Alerts[0].Alarm != critical {
					c.Errorf("%s got %s, want only %s at /r0", got.path, got.body, critical.Code)
				}
			}, settings, webhookType+`,"match":{"devices":["*"]}`)
		})
	}
}

func TestPastTenseLeavesTheTextOfDevices(t *testing.T) {
	got := pastTense(`lid is up is "door is open"`, "lid is up")
	if want := `lid is up was "door is open"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
