package plan

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/lib/capacity"
)

// Report is the plan for people.
func (p *Plan) Report() *report.Report {
	c := p.Config
	r := &report.Report{
		Title: fmt.Sprintf("A cluster for %v devices", c.Devices),
		Summary: fmt.Sprintf("Each device sends %d readings every %v, which are kept for %v. Sizes are extrapolated from measurements of this version on a small cluster; test with your own messages before buying hardware.",
			c.Sensors, c.Interval, c.Retention),
	}
	p.addCluster(r)
	p.addNode(r)
	p.addNetwork(r)
	p.addBalancer(r)
	total := p.addMonth(r)
	p.addSpread(r)
	addConstants(r)
	if len(p.Warnings) > 0 {
		t := r.Table("", "Limits and advice")
		for _, w := range p.Warnings {
			t.Row(w)
		}
	}
	r.Figure(report.Count(p.Nodes), fmt.Sprintf("%s in %d %s, with %v shards", plural("node", p.Nodes), c.Zones, plural("zone", c.Zones), Count(p.Shards)))
	r.Figure(Count(p.Node.Cores).String(), "cores per node")
	r.Figure(p.Node.Memory.String(), "of memory per node")
	r.Figure(p.Node.Disk.String(), "of disk per node")
	r.Figure(Count(p.Node.IOPS).String(), "IOPS per node")
	r.Figure((p.Network.BetweenZones * month).String(), "of cross-zone traffic per month")
	if total > 0 {
		r.Figure(report.Number(total), "per month for the priced resources")
	}
	return r
}

func plural(noun string, n int) string {
	if n == 1 {
		return noun
	}
	return noun + "s"
}

func (p *Plan) addCluster(r *report.Report) {
	c := p.Config
	t := r.Table("Fleet and cluster", "what", ">planned", "")
	t.Row("devices", c.Devices, fmt.Sprintf("%d %s every %v, kept for %v", c.Sensors, plural("reading", c.Sensors), c.Interval, c.Retention))
	t.Row("messages per second", p.Messages, report.Number(p.Readings)+" readings")
	clients := fmt.Sprintf("%v of the devices, plus one gateway per %v others", c.Direct, c.PerGateway)
	if c.Fleet != nil {
		clients = fmt.Sprintf("%v sessions, %s wake-ups per second, %d subscribers", Count(c.sessions()), report.Number(c.habits.wakeUps), c.Fleet.Subscribers)
	}
	if c.TLS {
		clients += "; TLS"
	}
	t.Row("connections", Count(p.Connections), clients)
	why := "the minimum for these replicas and zones"
	if len(p.DecidedBy) > 0 {
		why = "with fewer, each would need " + strings.Join(p.DecidedBy, " and ")
	}
	t.Row("nodes", p.Nodes, why)
	t.Row("shards", p.Shards, fmt.Sprintf("%d %s each; `sluice shards resize` changes the number later", c.Replicas, plural("replica", c.Replicas)))
	if b := p.Bucket; b != nil {
		t.Row("bucket", b.Bytes, fmt.Sprintf("%v objects; readings stay local for %v", Count(b.Objects), c.LocalRetention))
		t.Row("bucket requests per month", Count(b.Writes+b.Reads), fmt.Sprintf("%v PUT or LIST and %v GET, without queries and deletions", Count(b.Writes), Count(b.Reads)))
	}
	if c.database() {
		t.Row("database", p.DatabaseBytes, "one copy, without compression")
		readings, minutes, hours := p.Timescale[0].Value, p.Timescale[1].Value, p.Timescale[2].Value
		kept := "store.minute_retention: 168h"
		if p.Database.BatchWindow > 0 {
			kept = "computed from the readings"
		}
		t.Row("with TimescaleDB", Bytes(p.Timescale.Sum()), fmt.Sprintf("readings %v, minutes %v (%s), hours %v", Bytes(readings), Bytes(minutes), kept, Bytes(hours)))
		t.Row("database servers", p.Database.Servers, fmt.Sprintf("%s: %.1f busy cores and %v of WAL per second in total, without queries", c.Store, p.Database.Cores, p.Database.WAL))
	}
}

func (p *Plan) addNode(r *report.Report) {
	n, title := p.Node, "Most loaded node"
	if p.Config.zoneSafe() {
		title += ", after the loss of a zone"
	}
	t := r.Table(title, "resource", ">has", ">uses", "for")
	bars := &report.Bars{Title: "Node resource usage", Unit: "% of capacity"}
	add := func(name string, has float64, parts Parts, text func(float64) string) {
		t.Row(name, text(has), text(parts.Sum()), fmt.Sprintf("%.0f %% used:", 100*parts.Sum()/has))
		for _, part := range parts {
			t.Row("", "", text(part.Value), "  "+part.Name)
			bars.Add(name, part.Name, 100*part.Value/has)
		}
	}
	size := func(v float64) string { return Bytes(v).String() }
	add("cores", n.Cores, n.CoresUsed, func(v float64) string { return strings.TrimSuffix(fmt.Sprintf("%.2f", v), ".00") })
	add("memory", float64(n.Memory), n.MemoryUsed, size)
	add("disk", float64(n.Disk), n.DiskUsed, size)
	add("IOPS", n.IOPS, n.IOPSUsed, func(v float64) string { return Count(math.Ceil(v)).String() })
	t.Row("connections", capacity.Connections(int64(n.Memory)), Count(n.Connections))
	t.Row("replicas", groupsMax, n.Groups)
	t.Note = "Cores are those of the machine that the constants were measured on. Queries, subscribers and traffic encryption are not included."
	if p.Config.Fleet != nil {
		t.Note = "Cores are those of the machine that the constants were measured on. Queries and the first hash of each password are not included."
	}
	t.Note += fmt.Sprintf(" In normal operation %.2f cores are busy, because spare time goes into smaller batches.", n.BusyCores)
	r.Add(bars)
}

func (p *Plan) addNetwork(r *report.Report) {
	t := r.Table("Cluster network traffic", "traffic", ">Mbit/s", ">a month")
	row := func(name string, b Bytes) { t.Row(name, float64(b)*8/1e6, b*month) }
	row("clients", p.Network.Clients)
	row("between nodes", p.Network.Nodes)
	if p.Config.database() {
		row("to the database", p.Network.Database)
	}
	row("between zones, excluding clients", p.Network.BetweenZones)
	t.Note = fmt.Sprintf("Upper bounds, for %s messages per block: with spare CPU, a cluster sends more and smaller blocks. Without spare CPU a block has %s.",
		report.Number(p.MessagesPerBlock[0]), report.Number(p.MessagesPerBlock[1]))
}

// addMonth returns the sum of what has a price.
func (p *Plan) addMonth(r *report.Report) (total float64) {
	t := r.Table("Monthly usage (730 hours) at full retention", "cost driver", ">quantity", "unit", ">price", ">cost")
	bars := &report.Bars{Title: "Monthly cost", Unit: "in the currency of the prices"}
	for _, c := range p.Month {
		if c.Price == 0 {
			t.Row(c.Name, Count(math.Ceil(c.Quantity)), c.Unit, "-", "-")
			t.Note = "Set your prices with --price-core, --price-memory, --price-disk, --price-bucket and --price-cross-zone."
			continue
		}
		t.Row(c.Name, Count(math.Ceil(c.Quantity)), c.Unit, fmt.Sprint(c.Price), c.Cost)
		bars.Add("", c.Name, c.Cost)
		total += c.Cost
	}
	if total > 0 {
		t.Row("together", "", "", "", total)
		r.Add(bars)
	}
	return total
}

func (p *Plan) addSpread(r *report.Report) {
	s, c := p.Spread, p.Config
	ids := fmt.Sprintf("all %v ids", s.Hashed)
	if s.Hashed < c.Devices {
		ids = fmt.Sprintf("a sample of %v ids (--sample), which is less even than the fleet", s.Hashed)
	}
	t := r.Table("Placement computed by the production code for "+ids, "what", ">least", ">mean", ">most", ">most / mean")
	row := func(name string, v Range) {
		t.Row(name, Count(math.Round(v.Min)), v.Mean, Count(math.Round(v.Max)), fmt.Sprintf("%.3f", v.Max/v.Mean))
	}
	row("devices per shard", s.DevicesPerShard)
	row("devices per node", s.DevicesPerNode)
	row("replicas per node", s.ReplicasPerNode)
	row("leaders per node", s.LeadersPerNode)

	t = r.Table("Changes", "when", "then")
	t.Row("each zone gets one more node", fmt.Sprintf("%v of %v replicas are copied; the new nodes' fair share is %s", Count(s.GrowthMoves), Count(p.Shards*c.Replicas), report.Number(s.GrowthMovesIdeal)))
	if s.LossWithoutQuorum > 0 {
		t.Row("a zone is lost", fmt.Sprintf("%v shards have no quorum", Count(s.LossWithoutQuorum)))
		return
	}
	t.Row("a zone is lost", fmt.Sprintf("every shard keeps a quorum, %v elect a leader; with the spare cores, its clients reconnect in %.1f s at best", Count(s.LossElections), p.ReconnectSeconds))
	if s.EvictionMoves == 0 {
		return // no other node could take a replica
	}
	room := "which the plan has room for"
	if !c.rebuilds() {
		room = "which the plan has no room for: replace them instead"
	}
	t.Row("its nodes are evicted", fmt.Sprintf("%v replicas are copied, and a node holds up to %v, %s", Count(s.EvictionMoves), Count(s.EvictionReplicasPerNode.Max), room))
}

func addConstants(r *report.Report) {
	t := r.Table("Measured constants of this version", "constant", ">value", "unit", "by")
	var commands []string
	for _, c := range Constants {
		if !slices.Contains(commands, c.Command) {
			commands = append(commands, c.Command)
		}
		t.Row(c.Name, fmt.Sprint(c.Value), c.Unit, fmt.Sprintf("[%d]", slices.Index(commands, c.Command)+1))
	}
	t = r.Table("", "by", "command")
	for i, command := range commands {
		t.Row(fmt.Sprintf("[%d]", i+1), command)
	}
}
