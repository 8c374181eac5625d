package e2e

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/features/alerts/webhook"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// coldRooms returns messages of 12 rooms at one site and 6 at another, every 15 minutes between two hours relative to now.
// Room 0 has always drawn 60 % more. In the last 3 hours, the first site has a heat wave, during which room 1 fails.
func coldRooms(now time.Time, from, to float64) string {
	var lines strings.Builder
	random := rand.New(rand.NewPCG(1, 1))
	for h := from; h < to; h += 0.25 {
		for room := range 18 {
			site, power := "north", 10+0.1*float64(room%5)+math.Sin(h*math.Pi/12)+0.1*random.NormFloat64()
			if room >= 12 {
				site, power = "south", 3*power
			} else if h >= -3 {
				power += 5
			}
			if room == 0 {
				power += 6
			} else if room == 1 && h >= -1 {
				power += 40
			}
			fmt.Fprintf(&lines, `{"device_id":"room%d","timestamp":%d,"metadata":{"site":%q},"sensors":{"power":%.2f}}`+"\n", room, now.Unix()+int64(h*3600), site, power)
		}
	}
	return lines.String()
}

func TestPeersInAFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "rooms.ndjson")
	if err := os.WriteFile(file, []byte(coldRooms(time.Now(), -120, 0)), 0o600); err != nil {
		t.Fatal(err)
	}
	out, stderr, _ := try(t, "detect", file, "--peers-by", "site", "--plot", file+".svg")
	wants(t, "detect", out+stderr, "above peers", "11 peers with site=north", "room1 ")
	if strings.Count(out, "shared with peers") != 1 || strings.Count(out, "room") > 4 {
		t.Errorf("want one shared event, and otherwise only rooms 0 and 1:\n%s", out)
	}
}

func TestPeersAreComparedAcrossShardsAndFailovers(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) { comparePeers(t, "embedded") })
}

func TestPeersAreComparedAcrossShardsAndFailoversWithADatabase(t *testing.T) {
	t.Parallel()
	comparePeers(t, "postgres")
}

func comparePeers(t *testing.T, store string) {
	hook := newReceiver(t)
	c := testcluster.Start(t, withShards(3), withWebhook(hook), func(o *devcluster.Options) {
		if store == "postgres" {
			o.Database = pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t)
		}
	})
	testPeers(t, c, hook)
}

func testPeers(t *testing.T, c *devcluster.Cluster, hook *receiver) {
	via, now := c.Nodes()[0], time.Now()
	cl := clientOf(t, via)
	awaitOpen := func(want ...string) (list []v1.Anomaly) {
		t.Helper()
		var got []string
		defer func() { t.Logf("open: %q", got) }()
		testenv.Eventually(t, fmt.Sprintf("the open alerts are %q", want), func() bool {
			list = slices.DeleteFunc(listedAnomalies(t, cl, client.AlertQuery{}), func(a v1.Anomaly) bool {
				return a.Closed != nil || a.Cause == "missing data" || a.DeviceID == "room0" && a.Source == ""
			})
			got = nil
			for _, a := range list {
				got = append(got, strings.TrimPrefix(a.Source+" "+a.Cause, " "))
			}
			return slices.Equal(got, want)
		})
		return list
	}
	const differs, shared = "peers.rooms above peers", "peers.rooms shared with peers"
	fails(t, via, "invalid step", "peers", "set", "rooms", "--sensors", "power", "--step", "soon")
	post(t, via, coldRooms(now, -120, -3))
	succeeds(t, via, "peers", "set", "rooms", "--sensors", "power", "--by", "site")
	first := awaitOpen(differs)[0]
	band, err := cl.PeerBand(t.Context(), "rooms", first.DeviceID, "power")
	if err != nil || first.DeviceID != "room0" || len(band.Steps) < 48 || band.Steps[0].Value < band.Steps[0].High {
		t.Fatalf("alert %+v has the band %+v, %v", first, band, err)
	}

	for _, n := range c.Nodes() { // one of them runs the comparison
		if err := errors.Join(n.Kill(), n.Start(), n.WaitReady(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	post(t, via, coldRooms(now, -3, -1))
	if again := awaitOpen(differs, shared)[0]; again.ID != first.ID {
		t.Errorf("alert %s has become %s", first.ID, again.ID)
	}
	post(t, via, coldRooms(now, -1, 0))
	notified := func(room int) bool {
		_, taken := hook.of(fmt.Sprint("room", room))
		return slices.ContainsFunc(taken, func(e webhook.Event) bool { return strings.Contains(string(e.Anomaly), `"cause":"level shift"`) })
	}
	testenv.Eventually(t, "the fault of room 1 is notified", func() bool { return notified(1) })
	for room := 2; room < 18; room++ {
		if notified(room) {
			t.Errorf("the webhook has the anomaly of room %d", room)
		}
	}
	wants(t, "peers list", succeeds(t, via, "peers", "list", "--json"), `"devices":18,"groups":2,"compared":18`)
	succeeds(t, via, "peers", "delete", "rooms")
	awaitOpen("level shift")
}
