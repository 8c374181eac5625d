package rehearsal

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/bench/report"
)

var logLine = regexp.MustCompile(`^time=(\S+) level=(\w+) msg=("[^"]*"|\S+)`)

// readLogs adds the errors of the nodes, the agent and the backups to the journal, and lists their warnings.
func (p *production) readLogs() *report.Table {
	warnings := map[string]int{}
	for _, name := range []string{"n0", "n1", "n2", "edge", "backup"} {
		for line := range strings.Lines(readFile(p.t, p.path(name+".log"))) {
			match := logLine.FindStringSubmatch(line)
			switch {
			case match == nil:
				p.journal.add(incident{time.Now(), "output", name + ": " + line})
			case match[2] == "WARN" && name != "backup": // a failed backup is only a warning
				warnings[match[3]]++
			case match[2] != "INFO":
				at, err := time.Parse(time.RFC3339, match[1])
				must(p.t, err)
				kind := "log"
				if name == "backup" {
					kind = name
				}
				p.journal.add(incident{at, kind, name + ": " + strings.TrimSpace(line)})
			}
		}
	}
	table := &report.Table{Title: "Warnings in the logs", Columns: []string{">Lines", "Message"}}
	for _, message := range slices.Sorted(maps.Keys(warnings)) {
		table.Row(warnings[message], message)
	}
	return table
}

func (p *production) keepLogs() {
	dir := strings.TrimSuffix(p.report, ".html") + "-logs"
	must(p.t, os.MkdirAll(dir, 0o750))
	paths, err := filepath.Glob(p.path("*.log"))
	must(p.t, err)
	for _, path := range paths {
		must(p.t, os.WriteFile(filepath.Join(dir, filepath.Base(path)), []byte(readFile(p.t, path)), 0o600))
	}
}
