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
var remedies = []struct{ words, remedy, page string }{
	{`have no leader|has no quorum`, "Messages of these shards are not acknowledged, and devices send them again. Start the nodes that are away; with a majority of its copies a shard goes on by itself.", "runbooks/quorum-lost.md"},
	{`^zone .* is lost`, "Shards with copies in two other zones go on. Bring the zone back, and stop no other node until then.", "runbooks/zone-lost.md"},
	{`^node (\S+) .* is (?:dead|suspect)$`, "Start it again, and it catches up by itself. If it is gone for good: `sluice nodes evict $1`, and start another one in its zone.", "runbooks/node-lost.md"},
	{`database: (?:TimescaleDB job|TimescaleDB.s job|cannot check)`, "", "operations/database.md"},
	{`database: the parent table`, "", "operations/database.md"},
	{`database: `, "Nothing is lost while the log has room. Bring the database back; the rows follow by themselves.", "runbooks/database-down.md"},
	{`of its disk budget`, "The store takes rows more slowly than they come. Find out why, or give the log more room with `wal.max_mib`.", "runbooks/backlog-growing.md"},
	{`disk is (nearly )?full|inodes|refuses telemetry`, "Free or add space on that disk.", "runbooks/disk-filling.md"},
	{`expires in|has expired|certificates of`, "Renew it before it ends.", "runbooks/certificate-expiring.md"},
	{`clock`, "Have NTP set the clock of that machine.", "runbooks/clock-skew.md"},
	{`is older than the cluster`, "Run the version of the others there.", "runbooks/failed-deployment.md"},
	{`damaged`, "The copy is rebuilt from its peers. Check the disk of that node.", "runbooks/data-damaged.md"},
	{`do not vote yet`, "That ends by itself once the node runs and has caught up. Stop no other node until then.", "operations/failures.md"},
	{`no connection to node|no other node is reached`, "See that the nodes reach each other's ports, and have the same `cluster.secret` and authority.", "operations/failures.md"},
	{`should be the same on all nodes`, "Give the nodes one value, and restart them one after the other.", "operations/configuration.md"},
	{``, "", "operations/failures.md"},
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
			out = append(out, "zone "+string(zone)+" is lost: none of "+strings.Join(ids, ", ")+" answers")
		}
	}
	slices.Sort(out)
	return out
}
