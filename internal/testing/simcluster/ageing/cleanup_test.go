package ageing

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func (s *site) wantDevices(when string, want ...string) {
	s.t.Helper()
	if got := s.devices(); !slices.Equal(got, want) {
		s.t.Fatalf("%s, the devices are %q, want %q", when, got, want)
	}
}

func (s *site) wantJob(when, status string) {
	s.t.Helper()
	s.ask("get the job", func(ctx context.Context, cl *client.Client) error {
		j, err := cl.Job(ctx, "reboot")
		if err == nil && j.Status != status {
			s.t.Errorf("%s, the job is %s with %+v, want %s", when, j.Status, j.Progress, status)
		}
		return err
	})
}

func TestCleanupIsOffUntilChosenAndSparesWhatIsLeft(t *testing.T) {
	testenv.Long(t)
	run(t, 3, func(s *site) {
		for _, id := range []string{"gone", "recent", "registered", "shadowed", "texts"} {
			s.publish(message(id, time.Now(), `"level":1`))
		}
		_, err := s.request(http.MethodPost, "/api/v1/devices/shadowed/shadow", `{"state":{"desired":{"on":true}}}`)
		s.ok(err)
		s.ask("prepare", func(ctx context.Context, cl *client.Client) error {
			if _, err := cl.Register(ctx, []v1.Registration{{Device: "registered", Token: true}}); err != nil {
				return err
			}
			_, err := cl.CreateJob(ctx, jobspec.Spec{ID: "reboot", Targets: targetspec.Set{IDs: []string{"gone"}}, Document: []byte("{}")})
			return err
		})
		s.skip(40 * day)
		s.publish(message("recent", time.Now(), `"level":2`), message("texts", time.Now(), `"mode":"idle"`))
		s.skip(10 * day)
		s.wantDevices("without the setting", "gone", "recent", "registered", "shadowed", "texts")
		s.wantJob("without the setting", jobs.InProgress)

		s.apply("cleanup", `{"waiting_executions":"60d"}`)
		time.Sleep(passTime)
		s.wantJob("before the limit", jobs.InProgress)
		s.apply("cleanup", `{"waiting_executions":"7d"}`)
		time.Sleep(passTime)
		s.wantJob("after the limit", jobs.Completed)

		s.apply("cleanup", `{"silent_devices":"7d"}`)
		time.Sleep(passTime)
		s.wantDevices("while two devices have readings", "recent", "registered", "shadowed", "texts")
		s.skip(30 * day)
		s.wantDevices("after the retention", "registered", "shadowed")
		s.publish(message("gone", time.Now(), `"level":3`))
		s.wantDevices("after the return of a device", "gone", "registered", "shadowed")
		s.checkReplicas()
	})
}

func TestUsageNamesAbandonedSessionsAndPruneEndsThem(t *testing.T) {
	testenv.Long(t)
	run(t, 3, func(s *site) {
		for i := range 5 {
			s.abandon(fmt.Sprint("viewer-", i), "devices/+/telemetry")
		}
		s.abandon("backend", "orders/#")
		s.skip(2 * day)
		s.abandon("viewer-young", "devices/+/telemetry")
		defer s.dial("viewer-0", false).Close()
		s.publish(message("pump", time.Now(), `"level":1`))
		time.Sleep(10 * time.Second)
		for _, n := range s.usage().Nodes {
			owners := ""
			for _, kind := range slices.Concat(n.Memory, n.Disk) {
				if kind.Largest != nil {
					owners += fmt.Sprintf("%s: %s %s\n", kind.Kind, kind.Largest.Type, kind.Largest.Name)
				}
			}
			for _, want := range []string{"offline sessions: client ID prefix viewer-\n", "devices: device pump\n", "readings: shard "} {
				if !strings.Contains(owners, want) {
					s.t.Errorf("the largest owners on %s lack %q:\n%s", n.Node, want, owners)
				}
			}
		}
		for _, step := range []struct {
			request v1.PruneSessions
			want    string
		}{
			{v1.PruneSessions{Prefix: "viewer-", OfflineFor: "1d"}, "4 [viewer-1 viewer-2 viewer-3 viewer-4]"},
			{v1.PruneSessions{Prefix: "viewer-", OfflineFor: "1d", Confirm: true}, "4 [viewer-1 viewer-2 viewer-3 viewer-4]"},
			{v1.PruneSessions{OfflineFor: "0s"}, "1 [backend viewer-young]"},
			{v1.PruneSessions{Confirm: true}, "select sessions by"},
			{v1.PruneSessions{OfflineFor: "soon", Confirm: true}, "invalid time offline"},
		} {
			var pruned v1.PrunedSessions
			err := s.Nodes()[1].Ask(func(ctx context.Context, cl *client.Client) (err error) {
				pruned, err = cl.PruneSessions(ctx, step.request)
				return err
			})
			if got := fmt.Sprint(pruned.Queued, pruned.Examples, err); !strings.Contains(got, step.want) {
				s.t.Errorf("%+v: messages, sessions and error are %s, want %s", step.request, got, step.want)
			}
		}
		s.checkReplicas()
	})
}

func TestExpiredTokensMakeRoom(t *testing.T) {
	testenv.Long(t)
	run(t, 1, func(s *site) {
		create := func(name, life string) error {
			return s.Nodes()[0].Ask(func(ctx context.Context, cl *client.Client) error {
				_, err := cl.CreateToken(ctx, v1.TokenRequest{Name: name, Role: rbac.Viewer, Expires: life})
				return err
			})
		}
		s.ok(create("short", "1d"))
		for i := 1; i < token.Max; i++ {
			s.ok(create(fmt.Sprint("long-", i), "90d"))
		}
		if create("early", "1d") == nil {
			s.t.Error("a valid token has made room")
		}
		s.skip(2 * day)
		s.ok(create("on-call", "1d"))
		if create("another", "1d") == nil {
			s.t.Error("one expired token has made room for two")
		}
	})
}
