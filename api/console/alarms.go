package console

import (
	"regexp"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/telemetry"
)

// alarm is one of the status, with what to do.
type alarm struct {
	Text, Remedy string
	Page         string // of the manual, below docs/
}

// remedies go by the words of an alarm; the first that fits counts. Many alarms name their remedy themselves, and get only a page.
// The patterns also cover the wording of older releases, whose nodes report alarms during a rolling upgrade.
var remedies = []struct{ words, remedy, page string }{
	{`^notifications to receiver`, "", "guides/notifications.md"},
	{`^the store migration`, "", "guides/database.md"},
	{`^retention rules are`, "", "guides/retention.md"},
	{`its memory is|free memory`, "", "runbooks/memory-filling.md"},
	{`have no leader|has no quorum`, "Messages for these shards are not acknowledged, so devices will resend them. Start the offline nodes; a shard recovers automatically once a majority of its replicas is available.", "runbooks/quorum-lost.md"},
	{`^zone .* is lost`, "Shards with replicas in two other zones remain available. Restore the zone, and do not stop any other node until then.", "runbooks/zone-lost.md"},
	{`^node (\S+) .* is (?:dead|suspect)$`, "Restart the node; it catches up automatically. If it is permanently lost, run `sluice nodes evict $1` and start a replacement in the same zone.", "runbooks/node-lost.md"},
	{`database: (?:TimescaleDB job|TimescaleDB.s job|cannot check)`, "", "guides/database.md"},
	{`database: the parent table`, "", "guides/database.md"},
	{`database: `, "No data is lost while the log has space. Bring the database back online; pending rows are written automatically.", "runbooks/database-down.md"},
	{`of its disk budget`, "Rows are arriving faster than the store can write them. Find the cause, or increase `wal.max_mib`.", "runbooks/backlog-growing.md"},
	{`disk is (nearly )?full|inodes|(?:rejecting|refuses) telemetry`, "Free or add space on that disk.", "runbooks/disk-filling.md"},
	{`expires in|expired at|has expired|certificates of`, "Renew it before it expires.", "runbooks/certificate-expiring.md"},
	{`clock`, "Synchronise that machine's clock with NTP.", "runbooks/clock-skew.md"},
	{`is older than the cluster`, "Upgrade that node to the version the other nodes run.", "runbooks/failed-deployment.md"},
	{`damaged|corrupt`, "The replica is rebuilt from its peers. Check that node's disk.", "runbooks/data-damaged.md"},
	{`do not vote yet`, "This resolves automatically once the node is running and has caught up. Do not stop any other node until then.", "guides/failures.md"},
	{`no connection to node|no other node is reached`, "Check that the nodes can reach each other's ports and use the same `cluster.secret` and CA.", "guides/failures.md"},
	{`should be the same on all nodes`, "Set the same value on all nodes, and restart them one at a time.", "reference/configuration.md"},
	{``, "", "guides/failures.md"},
}

func alarmsOf(status *api.Status) (out []alarm) {
	for _, text := range slices.Concat(lostZones(status.Nodes), status.Alarms) {
		for _, r := range remedies {
			words := regexp.MustCompile(r.words) // here, so that a node without alarms compiles none
			if match := words.FindStringSubmatchIndex(text); match != nil {
				out = append(out, alarm{Text: text, Remedy: string(words.ExpandString(nil, r.remedy, text, match)), Page: r.page})
				break
			}
		}
	}
	return out
}

// lostZones names those of several nodes, all of which are dead.
func lostZones(nodes []api.Node) (out []string) {
	dead, lives := map[telemetry.Zone][]string{}, map[telemetry.Zone]bool{}
	for _, n := range nodes {
		if n.State == api.NodeDead {
			dead[n.Zone] = append(dead[n.Zone], string(n.ID))
		} else {
			lives[n.Zone] = true
		}
	}
	for zone, ids := range dead {
		if len(ids) > 1 && !lives[zone] {
			out = append(out, "zone "+string(zone)+" is lost: none of "+strings.Join(ids, ", ")+" is reachable")
		}
	}
	slices.Sort(out)
	return out
}
