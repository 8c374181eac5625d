package fleetcheck

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/bench/usage"
)

// TestPeersOfTheReferenceFleet moves the history to the last two days, and lets one meter draw three times the power.
func TestPeersOfTheReferenceFleet(t *testing.T) {
	if setting(t, "RATE", 0) == 0 {
		t.Skip("make bench-peers runs it")
	}
	const faulty = "sim-00001"
	f := reference.New(setting(t, "DEVICES", 100_000), 1)
	shift := time.Now().Unix() - reference.End
	for _, d := range f {
		for i := range d.History {
			if d.History[i].Time += shift; d.ID == faulty {
				d.History[i].Readings[0].Value *= 3
			}
		}
	}
	c := startCluster(t, "embedded")
	c.load(t, f)
	var list []v1.Peers
	used, err := usage.Measure(c.Nodes(), func() error {
		err := c.api.SetPeers(t.Context(), "meters", v1.PeerComparison{Sensors: []string{"power"}, Where: `attributes.model = "meter"`, By: []string{"site"}})
		for err == nil && (list == nil || list[0].Until == nil && list[0].LastError == "") {
			time.Sleep(200 * time.Millisecond)
			list, err = c.api.Peers(t.Context())
		}
		return err
	})
	printRow("Compare the meters", used, err)
	must(t, err)
	fmt.Printf("%+v\n", list[0].PeerStatus)
	var found []string
	for a, err := range c.api.Alerts(t.Context(), client.AlertQuery{Source: "peers.meters"}) {
		must(t, err)
		fmt.Println(a.DeviceID, a.Cause+":", a.Detail)
		found = append(found, a.DeviceID)
	}
	must(t, sameList(found, []string{faulty}))
}

// TestPeerCost compares one sensor of all devices every minute, which is sixty times as often as by default.
func TestPeerCost(t *testing.T) {
	if os.Getenv("FLEET_RATE") == "" {
		t.Skip("make bench-peers runs it")
	}
	compareCost(t, 3, time.Minute, func(cl *client.Client) {
		must(t, cl.SetPeers(t.Context(), "all", v1.PeerComparison{Sensors: []string{"temperature"}, Step: "1m"}))
	})
}
