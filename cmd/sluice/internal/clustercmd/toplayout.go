package clustercmd

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// topLine is a line of sluice top, in which nothing does anything to a terminal.
type topLine struct {
	text  string
	style string // parameter of SGR, "" for none
}

const (
	styleBold    = "1"
	styleReverse = "7"
	styleAlarm   = "1;31"
)

// topTable is a list, with its columns in the order of their importance.
type topTable struct {
	key    byte // that shows it alone
	what   string
	titles []string
	rows   [][]string
	bad    []bool
}

func (t *topTable) add(bad bool, cells ...string) {
	for i := range cells {
		cells[i] = output.Printable(cells[i])
	}
	t.rows, t.bad = append(t.rows, cells), append(t.bad, bad)
}

// lines are the titles and the rows, without the last columns if they are too wide: half a number would be another one.
func (t *topTable) lines(width int) (out []topLine) {
	for n := len(t.titles); n > 0; n-- {
		var b strings.Builder
		aligned := output.NewTable(&b, slices.Clone(t.titles[:n])...)
		for _, r := range t.rows {
			aligned.Row(r[:n]...)
		}
		aligned.Flush()
		out = out[:0]
		for line := range strings.SplitSeq(strings.TrimSuffix(b.String(), "\n"), "\n") {
			out = append(out, topLine{text: line})
		}
		if !slices.ContainsFunc(out, func(l topLine) bool { return utf8.RuneCountInString(l.text) > width }) {
			break
		}
	}
	out[0].style = styleReverse
	for i, bad := range t.bad {
		if bad {
			out[i+1].style = styleAlarm
		}
	}
	return out
}

func liveTables(l *v1.Live, width int) []*topTable {
	nodes := &topTable{key: 'n', what: "nodes", titles: []string{"NODE", "ZONE", "STATE", ">MSG/S", ">P50", ">P99", ">LEADS", ">CLIENTS", ">BACKLOG", ">WAITING", ">REFUSED", ">LOG", ">LEFT"}}
	all := slices.Clone(l.Nodes)
	slices.SortStableFunc(all, func(a, b v1.LiveNode) int { return cmp.Compare(len(b.Error), len(a.Error)) })
	for i := range all {
		n := &all[i]
		p50, p99 := latencies(n.Latency)
		rate, clients, waiting, refused := perSecond(n.Messages), output.Count(n.Clients), output.Count(n.Waiting), output.Count(n.Refused)
		if n.Error != "" {
			rate, clients, waiting, refused = "?", "?", "?", "?"
		}
		backlog, log, left := "?", "?", "?"
		if b := n.Backlog; b != nil {
			backlog, log, left = output.Size(b.Waiting), fmt.Sprintf("%.0f %%", 100*b.Share()), cmp.Or(timeLeft(&b.HoursLeft), "-")
		}
		nodes.add(n.Error != "", string(n.ID), string(n.Zone), n.State, rate, p50, p99, output.Count(n.Leads), clients, backlog, waiting, refused, log, left)
	}
	shards := &topTable{key: 's', what: "shards", titles: []string{">SHARD", "LEADER", ">MSG/S", ">P50", ">P99", ">WAITING", ">BACKLOG", ">LAG", ">FAILED/S"}}
	for _, s := range slices.SortedStableFunc(slices.Values(l.Shards), busiestFirst) {
		p50, p99 := latencies(s.Latency)
		shards.add(troubled(&s), strconv.Itoa(int(s.ID)), cmp.Or(string(s.Leader), "none"), perSecond(s.Messages), p50, p99, output.Count(s.Waiting), output.Size(s.BacklogBytes), output.Count(s.Lag), perSecond(s.Failed))
	}
	devices := &topTable{key: 'd', what: "devices", titles: []string{"DEVICE", ">MSG/S", "NODE", ">SHARD"}}
	for _, d := range l.Devices {
		devices.add(false, shortened(d.ID, max(16, width-26)), perSecond(d.Messages), string(d.Node), strconv.Itoa(int(d.Shard)))
	}
	return append([]*topTable{nodes, shards, devices}, clientTables(l, width)...)
}

// clientTables omits a table without rows.
func clientTables(l *v1.Live, width int) []*topTable {
	clients := &topTable{key: 'c', what: "clients", titles: []string{"CLIENT", ">MSG/S", ">READINGS/S", ">BYTES/S", ">CONNECTS/S", "ADDRESS", "LOGIN", "GATEWAY"}}
	for i := range l.BusiestClients {
		c := &l.BusiestClients[i]
		clients.add(false, shortened(c.ID, max(16, width-46)), perSecond(c.Messages), perSecond(c.Readings), perSecond(c.Bytes), perSecond(c.Connections),
			cmp.Or(c.Address, "-"), cmp.Or(c.Login, "-"), cmp.Or(c.Gateway, "-"))
	}
	addresses := &topTable{key: 'i', what: "addresses", titles: []string{"ADDRESS", ">CONNECTS/S"}}
	for _, a := range l.BusiestAddresses {
		addresses.add(false, a.Address, perSecond(a.Connections))
	}
	return slices.DeleteFunc([]*topTable{clients, addresses}, func(t *topTable) bool { return len(t.rows) == 0 })
}

func troubled(s *v1.LiveShard) bool { return s.Leader == "" || s.Failed > 0 }

// busiestFirst puts shards in trouble before all others.
func busiestFirst(a, b v1.LiveShard) int {
	if x := troubled(&a); x != troubled(&b) {
		if x {
			return -1
		}
		return 1
	}
	return cmp.Compare(b.Messages, a.Messages)
}

// liveSummary is the whole cluster in a few lines, parts of which are to stay together.
func liveSummary(l *v1.Live) [][]string {
	head := []string{"sluice top " + l.Time.Time().Format("2006-01-02 15:04:05") + " UTC", "answered by " + output.Printable(string(l.Node))}
	if l.ClusterID == "" {
		return [][]string{head, {"the cluster is not initialised: sluice cluster init"}}
	}
	var missing []string
	for i := range l.Nodes {
		if n := &l.Nodes[i]; n.Error != "" {
			missing = append(missing, output.Printable(string(n.ID)+" "+n.Error))
		}
	}
	if len(missing) > 2 {
		missing = []string{output.Count(len(missing)) + " nodes"}
	}
	head = append(head, "nodes: "+output.Count(len(l.Nodes)), "shards: "+output.Count(len(l.Shards)), "clients: "+output.Count(l.Clients))
	flow := []string{perSecond(l.Messages) + " messages/s"}
	if l.Latency != nil {
		p50, p99 := latencies(l.Latency)
		flow = append(flow, "ack p50 "+p50, "p99 "+p99, "max "+latency(l.Latency.Max))
	}
	flow = append(flow, output.Count(l.Waiting)+" waiting")
	for _, odd := range []struct {
		rate float64
		what string
	}{{l.Failed, "failed"}, {l.Quarantined, "quarantined"}, {l.Duplicate, "duplicate"}} {
		if odd.rate > 0 {
			flow = append(flow, perSecond(odd.rate)+"/s "+odd.what)
		}
	}
	if len(missing) > 0 {
		flow = append(flow, "not counted: "+strings.Join(missing, ", "))
	}
	backlog := []string{"backlog " + output.Size(l.BacklogBytes), "pending messages: " + output.Count(l.BacklogMessages)}
	if left := timeLeft(l.HoursLeft); left != "" {
		backlog = append(backlog, left+" left")
	}
	return [][]string{head, flow, append(backlog, "open anomalies: "+output.Count(l.OpenAnomalies))}
}

// liveRemarks are the alarms and notices.
func liveRemarks(l *v1.Live) (out []topLine) {
	for _, a := range l.Alarms {
		out = append(out, topLine{"ALARM: " + output.Printable(obs.OneLine(a)), styleAlarm})
	}
	for _, n := range l.Notices {
		out = append(out, topLine{text: "note: " + output.Printable(obs.OneLine(n))})
	}
	return out
}

// plainLive is everything, for a pipe.
func plainLive(l *v1.Live) (out []string) {
	for _, parts := range liveSummary(l) {
		out = append(out, strings.Join(parts, ", "))
	}
	lines := liveRemarks(l)
	for _, t := range liveTables(l, math.MaxInt) {
		lines = append(append(lines, topLine{}), t.lines(math.MaxInt)...)
	}
	for _, line := range lines {
		out = append(out, line.text)
	}
	return out
}

const topKeys = "q quit, n nodes, s shards, d devices, c clients, i addresses, a alarms, o overview, space pause"

// topView is what a terminal shows.
type topView struct {
	live    *v1.Live
	trouble string // why that is not the present
	only    byte   // the key of the list that is shown alone, 0 for all
	from    int    // its first row
	paused  bool
}

// frame fits the view into a terminal.
func (v *topView) frame(width, height int) []topLine {
	var out []topLine
	if v.trouble != "" {
		out = wrapped(strings.Fields(v.trouble), " ", width, styleAlarm)
	}
	for i, parts := range liveSummary(v.live) {
		out = append(out, wrapped(parts, ", ", width, map[int]string{1: styleBold}[i])...)
	}
	footer, room := topKeys, height-1-len(out)
	tables := liveTables(v.live, width)
	if i := slices.IndexFunc(tables, func(t *topTable) bool { return t.key == v.only }); i >= 0 {
		lines := tables[i].lines(width)
		rows, place := v.scrolled(lines[1:], room-2)
		out, footer = slices.Concat(out, []topLine{{}, lines[0]}, rows), place+footer
	} else if v.only == 'a' {
		var lines []topLine
		for _, r := range liveRemarks(v.live) {
			lines = append(lines, wrapped(strings.Fields(r.text), " ", width, r.style)...)
		}
		if len(lines) == 0 {
			lines = []topLine{{text: "no alarms"}}
		}
		rows, place := v.scrolled(lines, room-1)
		out, footer = slices.Concat(out, []topLine{{}}, rows), place+footer
	} else {
		remarks := firstOf(liveRemarks(v.live), max(1, min(room/4, len(v.live.Alarms)+1)), 'a', "alarms and notes")
		out = slices.Concat(out, remarks, overview(tables, width, room-len(remarks)))
	}
	if v.paused {
		footer = "PAUSED, " + footer
	}
	out = append(out, make([]topLine, max(0, height-len(out)))...)[:height]
	if height > 2 {
		out[height-1] = topLine{text: footer}
	}
	for i := range out {
		out[i].text = shortened(out[i].text, width)
	}
	return out
}

// scrolled is the rows that there is room for, and which ones these are.
func (v *topView) scrolled(rows []topLine, room int) (_ []topLine, place string) {
	room = max(0, room)
	if v.from = max(0, min(v.from, len(rows)-room)); len(rows) <= room {
		return rows, ""
	}
	return rows[v.from : v.from+room], fmt.Sprintf("%d-%d of %d, arrows scroll, ", v.from+1, v.from+room, len(rows))
}

// overview shares lines among the tables, one for each in turn. If there are few, the last tables are left out.
func overview(tables []*topTable, width, room int) (out []topLine) {
	const frame, least = 2, 2 // an empty line and the titles; a row and "more"
	tables = tables[:max(0, min(len(tables), room/(frame+least)))]
	room -= frame * len(tables)
	rows := make([]int, len(tables))
	for before := 0; before != room; {
		before = room
		for i, t := range tables {
			if room > 0 && rows[i] < len(t.rows) {
				rows[i], room = rows[i]+1, room-1
			}
		}
	}
	for i, t := range tables {
		lines := t.lines(width)
		out = slices.Concat(out, []topLine{{}, lines[0]}, firstOf(lines[1:], rows[i], t.key, t.what))
	}
	return out
}

// firstOf cuts lines to n, the last of which says what is left out.
func firstOf(lines []topLine, n int, key byte, what string) []topLine {
	if len(lines) <= n {
		return lines
	}
	more := topLine{text: fmt.Sprintf("%d more %s: press %c", len(lines)-n+1, what, key)}
	if n == 1 {
		more.text = strings.Replace(more.text, " more", "", 1)
	}
	if slices.ContainsFunc(lines[n-1:], func(l topLine) bool { return l.style == styleAlarm }) {
		more.style = styleAlarm
	}
	return append(lines[:n-1:n-1], more)
}

// wrapped joins parts, in as many lines as they need.
func wrapped(parts []string, between string, width int, style string) (out []topLine) {
	for _, p := range parts {
		if n := len(out) - 1; n >= 0 && utf8.RuneCountInString(out[n].text+between+p) <= width {
			out[n].text += between + p
		} else {
			out = append(out, topLine{p, style})
		}
	}
	return out
}

// shortened marks where it cuts a text.
func shortened(text string, width int) string {
	if utf8.RuneCountInString(text) <= width {
		return text
	}
	return string([]rune(text)[:width-1]) + ">"
}

func perSecond(rate float64) string {
	if rate > 0 && rate < 100 {
		return strconv.FormatFloat(max(rate, 0.1), 'f', 1, 64)
	}
	return output.Count(int64(math.Round(rate)))
}

func latencies(l *v1.Latency) (p50, p99 string) {
	if l == nil {
		return "-", "-"
	}
	return latency(l.P50), latency(l.P99)
}

func latency(seconds float64) string {
	switch {
	case seconds < 0.01:
		return fmt.Sprintf("%.1f ms", 1000*seconds)
	case seconds < 1:
		return fmt.Sprintf("%.0f ms", 1000*seconds)
	}
	return fmt.Sprintf("%.1f s", seconds)
}

// timeLeft is "" for more than anyone plans for.
func timeLeft(hours *float64) string {
	if hours == nil || *hours < 0 || *hours >= backlogHoursMax {
		return ""
	}
	return obs.Hours(*hours)
}
